/** Words the advice on a lasting alarm, for `circlet status`, `circlet wait` and the console. */

const ADVICE: Readonly<Record<string, string>> = {
  nats_server_lost:
    'Repair NATS, or take a server that is gone for good out of --nats-servers. If the last one is lost too, every request fails.',
  drain_refused:
    'To keep the node, restart it, or on Kubernetes scale up again. Otherwise Kubernetes kills the pod when its grace period ends.',
  clients_refused:
    "Check the last change of tokens and certificates. The coordinator's log has the clients' addresses.",
  disk_not_in_topology:
    'It accepts only an empty or restored disk, and only while the old process is down and a majority of the members is up.',
};

export function adviceOn({
  name,
  processes,
}: {
  readonly name: string;
  readonly processes: readonly string[];
}): string {
  const others = processes.length > 1 ? ` and ${processes.length - 1} more` : '';
  return `${ADVICE[name] ?? ''} (Alarm ${name} of ${processes[0]}${others}.)`.trim();
}
