import { Failure } from '../output/failure.ts';
import type { OverlayConnection } from '../support/settings.ts';
import { type ApiObject, kubectlGet } from './cluster/kubectl.ts';
import { signIn, Tunnel } from './cluster/tunnel.ts';
import { Kustomization } from './kustomization.ts';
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

/** `--overlay`: connects a command to the overlay's cluster. A command that makes no client runs no kubectl. */
export async function connectTo(directory: string): Promise<OverlayConnection> {
  const overlay = Kustomization.read(directory);
  let token: string | undefined;
  return {
    ...(await new Tunnel(overlay).open()),
    signIn: () => (token ??= signIn(readSecrets(directory))),
    rollout: () => {
      try {
        return rolloutIn(kubectlGet(overlay.namespace, 'statefulsets,deployments') as Workload[]);
      } catch (error) {
        if (!(error instanceof Failure)) throw error;
        return { unfinished: [error.message.replace(/\.$/, '')], members: undefined };
      }
    },
  };
}

/** A pod that is merely down, such as a NATS server on a dead machine, is no rollout. */
function rolloutIn(workloads: readonly Workload[]): ReturnType<OverlayConnection['rollout']> {
  const named = (name: string): Workload | undefined =>
    workloads.find(({ metadata }) => metadata.name === name);
  const unfinished = WORKLOADS.flatMap((name) => {
    const workload = named(name);
    if (workload === undefined) return `${name} is not applied`;
    const { metadata, status = {} } = workload;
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
