import type { OverlayConnection, Rollout } from '../support/settings.ts';
import { type ApiObject, isOf, kubectlGet } from './cluster/kubectl.ts';
import { signIn, Tunnel } from './cluster/tunnel.ts';
import { readSecrets } from './open-secrets.ts';

interface Workload extends Omit<ApiObject, 'status'> {
  readonly spec?: { readonly replicas?: number };
  readonly status?: {
    readonly observedGeneration?: number;
    readonly replicas?: number;
    readonly updatedReplicas?: number;
    readonly currentRevision?: string;
    readonly updateRevision?: string;
  };
}

const WORKLOADS = ['nats', 'storage', 'coordinator'];

interface Pod extends Omit<ApiObject, 'status'> {
  readonly status?: ApiObject['status'] & {
    readonly containerStatuses?: readonly ContainerStatus[];
    readonly initContainerStatuses?: readonly ContainerStatus[];
  };
}

interface ContainerStatus {
  readonly state?: { readonly waiting?: { readonly reason?: string } };
  readonly ready?: boolean;
  readonly restartCount?: number;
}

/** `--overlay`: connects a command to the overlay's cluster. */
export async function connectTo(directory: string): Promise<OverlayConnection> {
  const store = readSecrets(directory);
  const tunnel = new Tunnel(store.kustomization);
  return {
    ...(await tunnel.open()),
    token: signIn(store),
    reach: () => tunnel.reach(),
    rollout: () => {
      const objects = kubectlGet(store.namespace, 'statefulsets,deployments,pods');
      const pods = objects.filter(
        (each) => each.kind === 'Pod' && WORKLOADS.some((name) => isOf(each, name)),
      );
      return { ...rolloutIn(objects as Workload[]), trouble: pods.flatMap(troubleOf)[0] };
    },
  };
}

function troubleOf({ metadata: { name, namespace }, status = {} }: Pod): string[] {
  const containers = [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])];
  const cannotRun =
    containers.some(hasFailed) || status.conditions?.some(({ reason }) => reason === 'Unschedulable');
  return cannotRun === true
    ? [`${name} does not start, and "kubectl -n ${namespace} describe pod ${name}" says why`]
    : [];
}

function hasFailed({ state, ready, restartCount = 0 }: ContainerStatus): boolean {
  return (ready === false && restartCount > 0) || /Err|BackOff/.test(state?.waiting?.reason ?? '');
}

/** A pod that is merely down, such as a NATS server on a dead machine, is no rollout. */
function rolloutIn(workloads: readonly Workload[]): Omit<Rollout, 'trouble'> {
  const named = (name: string): Workload | undefined =>
    workloads.find(({ kind, metadata }) => kind !== 'Pod' && metadata.name === name);
  const unfinished = WORKLOADS.flatMap((name) => {
    const workload = named(name);
    if (workload === undefined) return `${name} is not applied`;
    const { metadata, spec = {}, status = {} } = workload;
    const { replicas: wanted = 0 } = spec;
    // Scaling to 0 moves no data.
    if (name === 'storage' && wanted > 0 && (status.replicas ?? 0) > wanted)
      return 'removed storage pods have yet to hand over their data, for which all members must be up and at least N must remain';
    // A StatefulSet's revisions become equal, and a Deployment's old pods go, only once the new pods are Ready.
    const isDone =
      status.observedGeneration === metadata.generation &&
      status.currentRevision === status.updateRevision &&
      // A pod that is stuck on a dead machine does not count as updated.
      (name === 'nats' || status.updatedReplicas === status.replicas);
    return isDone ? [] : `${name} is rolling out`;
  });
  return { unfinished, members: named('storage')?.spec?.replicas };
}
