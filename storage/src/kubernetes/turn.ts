import { type HealthReport, isHealthy, type MemberHealth, OK } from '@circlet/otel/health-server.ts';
import { type KubernetesView, ordinalIn, type PodView, type SetView, STOP_NOW } from './api.ts';

/** What a terminating pod does next. */
export type Verdict =
  | { readonly kind: 'stop'; readonly why: string }
  | { readonly kind: 'drain' }
  | {
      readonly kind: 'wait';
      readonly why: string;
      /** Pods that are down, and that the rollout would replace only after this one. */
      readonly evict: readonly PodView[];
    };

/** A node that has not served for this long may stop. A change of NATS server takes less. */
export const UNUSED_MS = 30_000;

/**
 * Decides when a terminating storage pod may stop: once every other member is up and has its data. It joins two
 * views, because each misses something. Gossip sees a dead machine long before Kubernetes does, and the topology
 * shows the refill of a pod that is Ready because it runs an earlier release. Kubernetes knows which pods are about
 * to stop.
 *
 * Terminating pods take turns in the order of their deletion. That order is the same for all of them, and a pod
 * never waits for a later one that is up, so they cannot deadlock.
 */
export class Turn {
  private readonly name: string;
  private unusedSinceMs: number | undefined;

  constructor(name: string) {
    this.name = name;
  }

  /** `node` is the strict readiness report of the pod's own node, or undefined if that does not respond. */
  decide(kubernetes: KubernetesView, node: HealthReport | undefined, nowMs: number): Verdict {
    // The volumes stay, so the nodes keep their data.
    if (kubernetes === 'ending') return stop('the whole cluster stops');
    const set = kubernetes === 'unknown' ? undefined : kubernetes;
    const pod = set?.pods?.find(({ name }) => name === this.name);
    if (pod?.mustStopNow === true) return stop(`it has the annotation ${STOP_NOW}`);
    if (node !== undefined && node.checks['topology'] !== OK) return stop('it has not found a cluster');
    const self = node?.members?.find(({ name }) => name === this.name);
    // A leave that has begun runs to its end, even if the StatefulSet has grown again.
    const isLeaving = node?.draining !== undefined && (self === undefined || self.state === 'leaving');
    if (isLeaving || isScaledAway(set, this.name)) return { kind: 'drain' };
    // After a failed liveness probe, or when the machine shuts down, the kubelet would soon kill the node.
    if (set?.pods !== undefined && pod?.deletedAtMs === undefined) return stop('the kubelet stops it');
    if (node !== undefined && (node.checks['member'] !== OK || node.checks['refilled'] !== OK))
      return stop('no quorum counts on it');

    const others = node?.members?.filter((member) => member !== self) ?? [];
    const podOf = (member: MemberHealth) => set?.pods?.find(({ name }) => name === member.name);
    // Pods that are Ready, but of which none can be reached, are serving without this one.
    const isCutOff =
      others.every(({ status }) => status !== 'alive') &&
      others.some((each) => podOf(each)?.isReady === true);
    if (node === undefined || !isHealthy(node) || isCutOff) {
      this.unusedSinceMs ??= nowMs;
      if (nowMs - this.unusedSinceMs >= UNUSED_MS) return stop('it is not serving');
      return { kind: 'wait', why: `${this.name} is not serving, and may recover`, evict: [] };
    }
    this.unusedSinceMs = undefined;

    const obstacles = others.flatMap((member) => {
      const obstacle = inCluster(member) ?? (set && pod && inKubernetes(set, pod, member.name));
      return obstacle === undefined ? [] : `${member.name} ${obstacle}`;
    });
    if (obstacles.length === 0) return stop('all other members are up');
    const evict = others
      .flatMap((member) => (member.status === 'down' ? (podOf(member) ?? []) : []))
      .filter((each) => each.isOutdated && !each.isReady && each.deletedAtMs === undefined);
    return { kind: 'wait', why: obstacles.join('; '), evict };
  }
}

const stop = (why: string): Verdict => ({ kind: 'stop', why });

function isScaledAway(set: SetView | undefined, pod: string): boolean {
  return set !== undefined && (ordinalIn(set.name, pod) ?? -1) >= set.ordinalsEnd;
}

function inCluster({ state, status }: MemberHealth): string | undefined {
  if (status !== 'alive') return `is ${status}`;
  return state === 'refilling' ? 'is refilling' : undefined;
}

function inKubernetes(set: SetView, own: PodView, member: string): string | undefined {
  // A member may run outside this StatefulSet. One that is scaled away stops only after it has left.
  if (ordinalIn(set.name, member) === undefined || isScaledAway(set, member)) return undefined;
  const pod = set.pods?.find(({ name }) => name === member);
  if (pod === undefined) return 'has no pod';
  if (pod.deletedAtMs === undefined) return pod.isReady ? undefined : 'is not ready';
  const laterByMs = pod.deletedAtMs - (own.deletedAtMs ?? 0);
  const isAhead = pod.mustStopNow || laterByMs < 0 || (laterByMs === 0 && pod.name > own.name);
  return isAhead ? 'stops first' : undefined;
}
