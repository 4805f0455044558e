import { isTruncated } from '@circlet/shared/causality/context.ts';
import type { ClientCall } from '../world/call.ts';
import type { ReplicaWatch } from '../checks/replica-watch.ts';
import { countsOf } from '../checks/resizes.ts';
import { jointConfigsOf } from '../checks/topologies.ts';
import type { Story } from '../scenarios/story.ts';
import type { PlanKey } from './operation.ts';
import type { Faults } from './faults.ts';
import { type ClientStep, hasRoomForHints, type Plan, type Shape } from './plan.ts';

/** The longest time for which a pod's view of the others can be stale. */
const SETTLED_MS = 6_000;
/**
 * The time in which the hints of an outage are delivered. A session may have seen a write that is only in a
 * hint.
 */
const DRAINED_MS = 20_000;

/**
 * Returns whether a call must find enough replicas: for a while the only faults were dead pods and lost disks,
 * and the other nodes suffice for the request, even during a move or refill.
 * Without this check, a store that refuses everything would pass.
 */
export function mustSucceed(input: {
  readonly plan: Plan;
  readonly story: Story;
  readonly faults: Faults;
  readonly watch: ReplicaWatch;
  readonly key: PlanKey;
  readonly step: ClientStep;
  readonly call: ClientCall;
}): boolean {
  const { plan, watch, key, step, call } = input;
  const calm = hasRoomForHints(plan.shape) ? calmOf(input, key.key, call.sentMs) : undefined;
  if (calm?.isUp(call.coordinator) !== true) return false;
  // A change of the topology can make a coordinator send a request again.
  const enoughMs = plan.network.hopMs <= 1 && calm.isSettled && !plan.shape.slowPart ? 200 : 1_000;
  if (step.quorum.timeoutMs < enoughMs) return false;
  const nodes = watch.topologies.newest?.topology.members.filter(({ name }) => calm.isUp(name)).length ?? 0;
  const isQuiet = calm.isSettled && areHintsDelivered(input);
  const mayBeStale = mayHaveFoundStaleReplicas(call, key, watch);
  // Which nodes can be fallbacks differs between topologies, so during a change only the owners count.
  return calm.quorums.every((each) =>
    suffices(call, each, calm.isSettled ? nodes : each.owners, { isQuiet, mayBeStale }),
  );
}

/**
 * `stale_replicas` promises that a write had no effect. A new topology takes that certainty away (rule 14), so a write
 * that then waits for lost data ends with `timeout`.
 */
function mayHaveFoundStaleReplicas(
  { response, sentMs }: ClientCall,
  { key }: PlanKey,
  watch: ReplicaWatch,
): boolean {
  const code = response?.kind === 'failed' ? response.failure.code : undefined;
  return (
    code === 'stale_replicas' ||
    (code === 'timeout' && watch.losses.hasLossSince(key, 0) && watch.lastTopologyMs >= sentMs - SETTLED_MS)
  );
}

function suffices(
  call: ClientCall,
  { replicas, owners }: Available,
  nodes: number,
  { isQuiet, mayBeStale }: { readonly isQuiet: boolean; readonly mayBeStale: boolean },
): boolean {
  const { request } = call;
  const { sloppy } = request.quorum;
  const { r, w, pr, pw } = countsOf(request.quorum, replicas);
  const canRead = owners >= Math.max(r, pr);
  // A session may have seen a write that is only on an owner that is down.
  if (request.kind === 'get')
    return canRead && (request.atLeast === undefined || (owners === replicas && isQuiet));
  const canWrite = sloppy ? nodes >= w && owners >= pw : owners >= Math.max(w, pw);
  if (request.kind === 'touch') return canRead && canWrite;
  // An `lww` write waits for a majority, whatever R is. A kept TTL is read like a get in a session.
  if (request.isLww && 2 * owners <= replicas) return false;
  if (request.keepsTtl !== undefined && request.context !== undefined && !(owners === replicas && isQuiet))
    return false;
  const readsFirst = request.writeKind.kind !== 'plain';
  // The writes to be superseded may be on an owner that is down, or lost with a disk.
  const mayNeedRead = readsFirst || (request.context !== undefined && isTruncated(request.context));
  if (mayNeedRead && mayBeStale) return canWrite && owners === replicas && isQuiet;
  return canWrite && (!readsFirst || canRead);
}

/** How many of a key's N owners can serve. A slot that is moving counts only if both of its nodes can. */
interface Available {
  readonly replicas: number;
  readonly owners: number;
}

interface Calm {
  /** Whether a pod has been up for a while. */
  readonly isUp: (pod: string) => boolean;
  /** False during a change of the topology or a refill, and just after one. */
  readonly isSettled: boolean;
  /** One for each topology that the request may have used, and two for a topology in which N changes. */
  readonly quorums: readonly Available[];
}

/** Returns what could serve a request for the key, or undefined if there were other faults than dead pods and lost disks. */
export function calmOf(
  { story, faults, watch }: { readonly story: Story; readonly faults: Faults; readonly watch: ReplicaWatch },
  key: Uint8Array,
  sentMs: number,
): Calm | undefined {
  if (!faults.isCalmSince(sentMs) || watch.corruptRows.wasAnySuspectSince(key, sentMs)) return undefined;
  const sinceMs = sentMs - SETTLED_MS;
  const rings = watch.ringsSince(sinceMs);
  const isUp = (pod: string): boolean => story.world.isRunning(pod) && !faults.isDisturbedSince(pod, sinceMs);
  const incomplete = new Set(
    rings
      .flatMap(({ topology }) => topology.members)
      .filter(
        (member) =>
          !faults.disks.isComplete(member) ||
          watch.refills.wasRefilledSince(member.name, sinceMs) ||
          // A recovery ends without a new topology, so the node must serve the very next request.
          watch.refills.hasRecoveredSince(member.name, sentMs),
      )
      .map(({ name }) => name),
  );
  const canServe = (pod: string): boolean => isUp(pod) && !incomplete.has(pod);
  const quorums = rings
    .flatMap((ring) => jointConfigsOf(ring, key))
    .map(({ replicas, slots }) => ({
      replicas,
      owners: slots.filter(({ nodes }) => nodes.every(canServe)).length,
    }));
  const isSettled = incomplete.size === 0 && !watch.topologies.isMoving && watch.lastTopologyMs < sinceMs;
  return { isUp, isSettled, quorums };
}

/** Returns whether a coordinator admits more requests than any plan has in flight. */
export function hasManyRequests({ requestsMax }: Shape): boolean {
  return requestsMax > 1_000;
}

function areHintsDelivered({ story, faults, watch, call }: Parameters<typeof mustSucceed>[0]): boolean {
  const sinceMs = call.sentMs - DRAINED_MS;
  return (
    !watch.losses.hasAny &&
    faults.isCalmSince(sinceMs) &&
    !story.world.storage.some((pod) => faults.isDisturbedSince(pod, sinceMs))
  );
}

export function isShortOfReplicas({ response }: ClientCall): boolean {
  if (response === undefined) return true;
  if (response.kind !== 'failed') return false;
  if ('refusal' in response.failure) return false;
  const { code } = response.failure;
  return code === 'quorum_unavailable' || code === 'timeout' || code === 'stale_replicas';
}
