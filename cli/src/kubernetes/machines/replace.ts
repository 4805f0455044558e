import { setTimeout as delay } from 'node:timers/promises';
import { isTransient } from '@circlet/client/final-refusal.ts';
import { CircletError, connect, type RawClient } from '@circlet/client/index.ts';
import { untilChosen } from '../../changes/chosen.ts';
import { explainingAdminErrors } from '../../changes/explain.ts';
import { planText } from '../../changes/plan-table.ts';
import { EXIT } from '../../output/exit-codes.ts';
import { Failure, reasonOf, usageFailure } from '../../output/failure.ts';
import { say, sayError, sayRaw, sayWarning } from '../../output/terminal.ts';
import { AdminClient } from '../../support/admin.ts';
import { confirm } from '../../support/input.ts';
import { warnOnSignal } from '../../support/signals.ts';
import { Conflict, kubectl, kubectlDelete, kubectlPatch } from '../cluster/kubectl.ts';
import { signIn, Tunnel } from '../cluster/tunnel.ts';
import { Kustomization } from '../kustomization.ts';
import { readSecrets } from '../open-secrets.ts';
import type { SecretStore } from '../secret-store.ts';
import { valueAt } from '../yaml/yaml-text.ts';
import { adviceOnTaint, type Member, planFor, type Request, type Situation, type Step } from './plan.ts';
import { ordinalOf, OUT_OF_SERVICE, readWorkload, SHRINK, STATEFUL_SET } from './workload.ts';

export interface ReplaceOptions extends Omit<Request, 'pods'> {
  readonly yes?: boolean;
  /** How long the command waits, in milliseconds. */
  readonly for: number;
}

/** A plan without an obstacle, and what it rests on. */
interface Look {
  readonly situation: Situation;
  readonly steps: readonly Step[];
  readonly admin: AdminClient;
}

const POLL_MS = 3_000;
/** Kubernetes notices a dead machine after 50 s, and a pod starts in less. */
const UNCLEAR_MS_MAX = 120_000;
const AGAIN = 'Run the same command again to continue.';

/** `circlet kubernetes replace`: gets storage pods off dead machines. */
export async function replacePods(directory: string, pods: string[], options: ReplaceOptions): Promise<void> {
  const wrong = pods.find((pod) => Number.isNaN(ordinalOf(pod)));
  if (wrong !== undefined) throw usageFailure(`${wrong} is no storage pod. Give a name such as storage-1.`);
  const store = readSecrets(directory);
  const replacement = new Replacement(store, { ...options, pods: [...new Set(pods)].toSorted() });
  await explainingAdminErrors(`replace ${pods.join(', ')}`, replacement.run(), AGAIN);
}

class Replacement {
  private readonly store: SecretStore;
  private readonly request: Request & ReplaceOptions;
  private readonly tunnel: Tunnel;
  private readonly clients: Promise<{ readonly client: RawClient; readonly admin: AdminClient }>;
  private isConfirmed = false;
  private endsMs: number;
  private said = '';

  constructor(store: SecretStore, request: Request & ReplaceOptions) {
    this.store = store;
    this.request = request;
    this.tunnel = new Tunnel(store.kustomization, () => readWorkload(store.namespace).coordinators);
    const token = signIn(store);
    this.clients = this.tunnel.open().then(({ url, admin }) => ({
      client: connect({ url, token, retry: false }).raw,
      admin: new AdminClient({ admin, o: 'table' }, { token }),
    }));
    this.endsMs = performance.now() + UNCLEAR_MS_MAX;
  }

  async run(): Promise<void> {
    try {
      const first = await this.look();
      if (first.steps.length > 0) await this.propose(first);
      this.isConfirmed = true;
      this.endsMs = performance.now() + this.request.for;
      warnOnSignal(() => sayError(`interrupted. ${AGAIN}`));
      this.conclude(await this.follow(new Set(first.steps.map(identityOf))));
    } finally {
      this.tunnel.abandon();
    }
  }

  private async propose({ steps, admin }: Look): Promise<void> {
    for (const step of steps)
      if (step.kind === 'remove')
        sayRaw(`${planText(await admin.plan({ verb: 'remove', names: step.names }))}\n`);
    say(`The plan for the namespace ${this.store.namespace}:`);
    for (const [i, { text }] of steps.entries()) say(`  ${i + 1}. ${text}`);
    if (this.request.yes !== true && steps.some(({ kind }) => kind !== 'wait'))
      await confirm('Go ahead?', 'nothing was changed');
  }

  /** Takes a step only if it was confirmed, and a fresh look still calls for it. */
  private async follow(confirmed: ReadonlySet<string>): Promise<Situation> {
    for (;;) {
      const { situation, steps, admin } = await this.look();
      // Any other claim is the pod's new one.
      const step = steps.find((each) => each.kind !== 'discard' || confirmed.has(identityOf(each)));
      if (step === undefined) return situation;
      if (step.kind === 'wait') await this.pause(`Waiting: ${step.why}${progressOf(situation.members)}.`);
      else if (confirmed.has(identityOf(step))) await this.take(step, admin);
      else throw new Failure(`the cluster has changed, and needs another plan. ${AGAIN}`, EXIT.failure);
    }
  }

  private async take(step: Exclude<Step, { kind: 'wait' }>, admin: AdminClient): Promise<void> {
    const { namespace } = this.store;
    this.report(step.text);
    try {
      if (step.kind === 'record') this.annotate(JSON.stringify(step.shrink));
      else if (step.kind === 'remove') await remove(admin, step.names);
      else if (step.kind === 'scale') await this.scale(step.size);
      else if (step.kind === 'taint')
        kubectl(['taint', '--overwrite', 'node', step.machine, `${OUT_OF_SERVICE}=nodeshutdown:NoExecute`]);
      else {
        // Kubernetes keeps a claim until its pod is gone, so this step repeats until then.
        kubectlDelete(namespace, `persistentvolumeclaims/${step.claim.name}`, { uid: step.claim.uid });
        if (step.pod !== undefined) kubectlDelete(namespace, `pods/${step.pod.name}`, { uid: step.pod.uid });
      }
    } catch (error) {
      // The object has changed or gone since the look, and the next look decides anew.
      if (!(error instanceof Conflict)) throw error;
    }
    await this.pause(step.text);
  }

  /** It does not apply the overlay, whose other changes could begin a rollout. */
  private async scale(size: number): Promise<void> {
    const overlay = Kustomization.read(this.store.directory);
    const file = overlay.path;
    const counts = overlay
      .named('replicas', STATEFUL_SET)
      .filter(({ value }) => valueAt(value, 'count') !== undefined);
    if (counts.length > 0) {
      await overlay
        .with(counts.map(({ index }) => ({ path: ['replicas', index, 'count'], to: size })))
        .save();
      say(`Commit ${file}, or an apply from another copy scales up again.`);
    } else sayWarning(`${file} has no count for storage. Set ${size} replicas before your next apply.`);
    kubectlPatch(this.store.namespace, 'StatefulSet', STATEFUL_SET, { spec: { replicas: size } });
  }

  private annotate(shrink: string | null): void {
    kubectlPatch(this.store.namespace, 'StatefulSet', STATEFUL_SET, {
      metadata: { annotations: { [SHRINK]: shrink } },
    });
  }

  private conclude({ shrink, members, machines }: Situation): void {
    const { pods } = this.request;
    if (shrink?.pods.every((pod) => pods.includes(pod)) === true) this.annotate(null);
    for (const pod of pods) {
      const isMember = members.some(({ name }) => name === pod);
      say(
        `${pod} ${isMember ? 'is up and has its data' : 'is not part of the cluster'}. Nothing is left to do for it.`,
      );
    }
    for (const { name, status } of members) if (status === 'down') sayWarning(`${name} is down.`);
    for (const machine of machines) if (machine.isOutOfService) say(`${adviceOnTaint(machine)}.`);
  }

  /** Once the plan is confirmed, this outwaits a refusal too, such as one for a member that restarts. */
  private async look(): Promise<Look> {
    for (;;) {
      const seen = await this.read();
      if (typeof seen === 'string') {
        await this.pause(`Waiting: ${seen}`);
        continue;
      }
      const plan = planFor(seen.situation, this.request);
      if (plan.kind === 'steps') return { ...seen, steps: plan.steps };
      if (plan.kind === 'refused' && !this.isConfirmed)
        throw new Failure(`nothing was changed: ${plan.why}.`, EXIT.failure);
      await this.pause(`Waiting: ${plan.why}.`);
    }
  }

  /** Returns the reason if the coordinator cannot tell. */
  private async read(): Promise<Omit<Look, 'steps'> | string> {
    const workload = readWorkload(this.store.namespace);
    try {
      await this.tunnel.reach();
      const { client, admin } = await this.clients;
      const [{ replicas }, members] = await Promise.all([client.cluster(), client.nodes()]);
      // A coordinator that has lost NATS takes every member for down.
      if (members.every(({ status }) => status !== 'alive'))
        throw new Failure('the coordinator reaches no member.', EXIT.unavailable);
      return { situation: { ...workload, members, replicas }, admin };
    } catch (error) {
      this.tunnel.abandon();
      if (error instanceof Failure) return error.message;
      if (error instanceof CircletError && isTransient(error)) return `${reasonOf(error)}.`;
      throw error;
    }
  }

  private async pause(line: string): Promise<void> {
    this.report(line);
    if (performance.now() >= this.endsMs)
      throw this.isConfirmed
        ? new Failure(`the time is up. ${AGAIN}`, EXIT.degraded)
        : new Failure('nothing was changed, because nothing proves that the machine is dead.', EXIT.failure);
    await delay(POLL_MS);
  }

  private report(line: string): void {
    if (line !== this.said) say(line);
    this.said = line;
  }
}

const identityOf = (step: Step): string => (step.kind === 'discard' ? step.claim.uid : step.text);

/** The confirmed plan has named the hints that are lost, and `planFor` has demanded `--lose-data` for more than that. */
async function remove(admin: AdminClient, names: string[]): Promise<void> {
  const change = { verb: 'remove', names } as const;
  const { digest } = await admin.plan(change);
  await untilChosen(() => admin.commit(change, digest, true));
}

function progressOf(members: readonly Member[]): string {
  const percents = members
    .flatMap(({ jobs = [] }) => jobs)
    .filter(({ name }) => name === 'transfer')
    .map(({ percent }) => percent);
  return percents.length === 0 ? '' : ` (${Math.floor(Math.min(...percents))}%)`;
}
