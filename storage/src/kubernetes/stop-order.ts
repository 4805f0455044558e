import { type HealthReport, type MemberHealth, OK } from '@circlet/otel/health-server.ts';
import { type KubernetesView, ordinalIn, type PodView, type SetView, STOP_NOW } from './api.ts';

/** What a terminating pod does next. */
export type StopDecision =
  | { readonly kind: 'stop'; readonly why: string }
  | { readonly kind: 'drain' }
  | {
      readonly kind: 'wait';
      readonly why: string;
      /** Pods that are down or have no machine, and that the rollout would replace only after this one. */
      readonly evict: readonly PodView[];
    };

/** A node that has not served for this long may stop. A change of NATS server takes less. */
export const UNUSED_MS = 30_000;
/** What has been gone for this long was deleted. A tool that replaces a resource takes less. */
export const GONE_MS = 10_000;
/**
 * A change of readiness reorders the terminating pods, perhaps just after the first has stopped. So a pod must have
 * been first for this long, by when gossip shows that stop.
 */
export const FIRST_MS = 10_000;
/** Without the API, all members must have been up for this long. By then, a pod whose turn came first has stopped. */
export const CALM_MS = 60_000;
/** Without the API, members take turns by the clock. Each may stop in the first third of its slot, so the next notices. */
export const SLOT_MS = 30_000;

const NO_API = 'the Kubernetes API refuses this pod or is unreachable';

/**
 * Decides when a terminating storage pod may stop: once every other member is up and has its data. It joins two
 * views, because each misses something. Gossip sees a dead machine long before Kubernetes does, and the topology
 * shows the refill of a pod that is already Ready. Kubernetes knows which pods are about
 * to stop.
 *
 * No member stops while another pod has no machine, because that pod could take the member's and keep it down.
 *
 * Terminating pods take turns: first those that are not Ready, as with a full disk, and then in the order of their
 * deletion. That order is the same for all of them, and a pod never waits for a later one that is up, so they cannot
 * deadlock.
 */
export class StopOrder {
  private readonly name: string;
  private readonly deleted = new Streak();
  private readonly abandoned = new Streak();
  private readonly unused = new Streak();
  private readonly calm = new Streak();
  private readonly first = new Streak();
  private wasScaledAway = false;
  /** The members that were up but not Ready when the API last responded. Gossip does not show a full disk. */
  private unready: readonly string[] = [];

  constructor(name: string) {
    this.name = name;
  }

  /**
   * `node` is the strict readiness report of the pod's own node, or undefined if that does not respond. `nowMs`
   * counts from the Unix epoch.
   */
  decide(kubernetes: KubernetesView, node: HealthReport | undefined, nowMs: number): StopDecision {
    // The volumes stay, so the nodes keep their data.
    if (kubernetes === 'ending') return stop('the whole cluster stops');
    const set = kubernetes === 'unknown' ? undefined : kubernetes;
    const pod = podOf(set, this.name);
    const self = node?.members?.find(({ name }) => name === this.name);
    const others = node?.members?.filter((member) => member !== self) ?? [];
    const fails = (check: string): boolean => node !== undefined && node.checks[check] !== OK;
    const isServing = node !== undefined && servesReads(node) && !isCutOff(set, others);
    if (set !== undefined) this.remember(set, others);
    const obstacles = others.flatMap((member) => {
      const obstacle =
        inCluster(member) ?? this.inKubernetes(set, member.name, fails('writable')) ?? catchingUp(member);
      return obstacle === undefined ? [] : `${member.name} ${obstacle}`;
    });
    const unplaced = set?.unplaced ?? [];
    for (const name of unplaced)
      if (!others.some((member) => member.name === name)) obstacles.push(`${name} has no machine`);
    const deletedMs = this.deleted.measure(set?.isDeleted === true, nowMs);
    const abandonedMs = this.abandoned.measure(set === undefined && fails('bus'), nowMs);
    const unusedMs = this.unused.measure(!isServing, nowMs);
    const calmMs = this.calm.measure(set === undefined && isServing && obstacles.length === 0, nowMs);
    const firstMs = this.first.measure(set !== undefined && isServing && obstacles.length === 0, nowMs);

    if (deletedMs >= GONE_MS) return stop('the whole cluster stops');
    if (pod?.mustStopNow === true) return stop(`it has the annotation ${STOP_NOW}`);
    if (fails('topology')) return stop('it has not found a cluster');
    // A leave that has begun runs to its end, even if the StatefulSet has grown again.
    const isLeaving = node?.draining !== undefined && (self === undefined || self.state === 'leaving');
    const drains = isLeaving || this.wasScaledAway;
    // This is all that a pod sees of `kubectl delete -k`, which deletes its account first.
    if (abandonedMs >= (drains ? UNUSED_MS : GONE_MS)) return stop('it has lost the Kubernetes API and NATS');
    if (drains) return { kind: 'drain' };
    // After a failed liveness probe, or when the machine shuts down, the kubelet would soon kill the node.
    if (set?.pods !== undefined && pod?.deletedAtMs === undefined) return stop('the kubelet stops it');
    if (set !== undefined && (fails('member') || fails('refilled')))
      return fails('member') || unplaced.length === 0
        ? stop('no quorum counts on it')
        : wait(
            unplaced.map((name) => `${name} has no machine`),
            toEvict(set, others),
          );
    if (unusedMs >= UNUSED_MS) return stop('it is not serving');
    if (!isServing) return wait([`${this.name} is not serving, and may recover`]);
    if (set === undefined && (calmMs < CALM_MS || !hasSlot(this.name, others, nowMs)))
      return wait([...obstacles, NO_API]);
    if (obstacles.length > 0) return wait(obstacles, toEvict(set, others));
    return firstMs < FIRST_MS && others.some(({ name }) => takesTurn(set, name))
      ? wait([`${this.name} is next, unless another pod has just stopped`])
      : stop('all other members are up');
  }

  private remember(set: SetView, others: readonly MemberHealth[]): void {
    this.wasScaledAway = isScaledAway(set, this.name);
    if (others.length === 0) return;
    this.unready = others
      .filter((member) => inCluster(member) === undefined && podOf(set, member.name)?.isReady === false)
      .map(({ name }) => name);
  }

  /** A pod whose own disk is full does not wait for other full ones, because a volume may grow only while unused. */
  private inKubernetes(set: SetView | undefined, member: string, isFull: boolean): string | undefined {
    if (set === undefined) return !isFull && this.unready.includes(member) ? 'was not ready' : undefined;
    const [own, pod] = [podOf(set, this.name), podOf(set, member)];
    // A member may run outside this StatefulSet.
    if (own === undefined || ordinalIn(set.name, member) === undefined) return undefined;
    if (pod === undefined) return 'has no pod';
    if (!takesTurn(set, member)) return pod.isReady || isFull ? undefined : 'is not ready';
    return isAhead(pod, own) ? 'stops first' : undefined;
  }
}

/** Measures for how long a condition has held without a break. */
class Streak {
  private sinceMs: number | undefined;

  measure(holds: boolean, nowMs: number): number {
    this.sinceMs = holds ? (this.sinceMs ?? nowMs) : undefined;
    return nowMs - (this.sinceMs ?? nowMs);
  }
}

const stop = (why: string): StopDecision => ({ kind: 'stop', why });

function wait(reasons: readonly string[], evict: readonly PodView[] = []): StopDecision {
  return { kind: 'wait', why: reasons.join('; '), evict };
}

function podOf(set: SetView | undefined, member: string): PodView | undefined {
  return set?.pods?.find(({ name }) => name === member);
}

function servesReads({ checks }: HealthReport): boolean {
  return Object.entries(checks).every(([check, result]) => result === OK || check === 'writable');
}

/**
 * Pods that are Ready, but of which none can be reached, are serving without this one. Without the API, being the
 * last of three or more is also all that a pod sees of a scale to 0.
 */
function isCutOff(set: SetView | undefined, others: readonly MemberHealth[]): boolean {
  if (others.some(({ status }) => status === 'alive')) return false;
  return set === undefined
    ? others.length > 1
    : others.some(({ name }) => podOf(set, name)?.isReady === true);
}

function isScaledAway(set: SetView | undefined, pod: string): boolean {
  return set !== undefined && (ordinalIn(set.name, pod) ?? -1) >= set.ordinalsEnd;
}

/** A pod that is scaled away takes no turn, because it stops only after it has left. */
function takesTurn(set: SetView | undefined, member: string): boolean {
  return podOf(set, member)?.deletedAtMs !== undefined && !isScaledAway(set, member);
}

function inCluster({ state, status }: MemberHealth): string | undefined {
  if (status !== 'alive') return `is ${status}`;
  return state === 'refilling' ? 'is refilling' : undefined;
}

/** A node that stops forgets which rows it has yet to send (rule 60). */
function catchingUp({ isCatchingUp }: MemberHealth): string | undefined {
  return isCatchingUp ? 'is catching up' : undefined;
}

function isAhead(pod: PodView, own: PodView): boolean {
  if (pod.mustStopNow) return true;
  if (pod.isReady !== own.isReady) return own.isReady;
  const laterByMs = (pod.deletedAtMs ?? 0) - (own.deletedAtMs ?? 0);
  return laterByMs < 0 || (laterByMs === 0 && pod.name > own.name);
}

function hasSlot(own: string, others: readonly MemberHealth[], nowMs: number): boolean {
  const rank = others.filter(({ name }) => name < own).length;
  return Math.floor(nowMs / SLOT_MS) % (others.length + 1) === rank && nowMs % SLOT_MS < SLOT_MS / 3;
}

function toEvict(set: SetView | undefined, others: readonly MemberHealth[]): readonly PodView[] {
  const down = others.filter(({ status }) => status === 'down').map(({ name }) => name);
  return [...new Set([...down, ...(set?.unplaced ?? [])])]
    .flatMap((name) => podOf(set, name) ?? [])
    .filter((each) => each.isOutdated && !each.isReady && each.deletedAtMs === undefined);
}
