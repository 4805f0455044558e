import { isTruncated } from '@circlet/shared/causality/context.ts';
import type { ClientCall } from '../world/call.ts';
import type { ReplicaWatch } from '../checks/replica-watch.ts';
import { countsOf } from '../checks/resizes.ts';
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
 * Returns whether a failed call should have succeeded: for a while the only faults were dead pods, and the
 * remaining ones suffice for the request. Without this check, a store that refuses everything would pass.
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
  const enoughMs = plan.network.hopMs <= 1 ? 200 : 1_000;
  if (!isShortOfReplicas(call) || step.quorum.timeoutMs < enoughMs || !hasRoomForHints(plan.shape))
    return false;
  const isUp = calmNodes(input, key.key, call.sentMs);
  if (isUp?.(call.coordinator) !== true) return false;
  const members = watch.topologies.newest?.topology.members.map(({ name }) => name) ?? [];
  const owners = watch.copies.ownersOf(key.key).filter(isUp).length;
  const nodes = members.filter(isUp).length;
  const { request } = call;
  const { sloppy } = request.quorum;
  const replicas = watch.copies.ownersOf(key.key).length;
  const { r, w, pr, pw } = countsOf(request.quorum, replicas);
  const canRead = owners >= Math.max(r, pr);
  // A session may have seen a write that is only on an owner that is down.
  if (request.kind === 'get')
    return canRead && (request.atLeast === undefined || (owners === replicas && isQuiet(input)));
  const canWrite = sloppy ? nodes >= w && owners >= pw : owners >= Math.max(w, pw);
  if (request.kind === 'touch') return canRead && canWrite;
  const readsFirst =
    request.condition !== undefined || (request.write.deleted && request.context === undefined);
  // The writes to be superseded may be on an owner that is down, or lost with a disk.
  const mayNeedRead = readsFirst || (request.context !== undefined && isTruncated(request.context));
  if (mayNeedRead && call.response?.kind === 'failed' && call.response.failure.code === 'stale_replicas')
    return canWrite && owners === replicas && isQuiet(input);
  return canWrite && (!readsFirst || canRead);
}

/**
 * Returns a test for whether a pod has been up for a while, if the only faults around a request for the key
 * were dead pods. Otherwise returns undefined.
 */
export function calmNodes(
  { story, faults, watch }: { readonly story: Story; readonly faults: Faults; readonly watch: ReplicaWatch },
  key: Uint8Array,
  sentMs: number,
): ((pod: string) => boolean) | undefined {
  const sinceMs = sentMs - SETTLED_MS;
  if (!faults.disks.areComplete || watch.refills.lastMs >= sinceMs) return undefined;
  // During a move, a slot needs both of its nodes.
  if (watch.topologies.isMoving || watch.lastTopologyMs >= sinceMs) return undefined;
  if (!faults.isCalmSince(sentMs) || watch.corruptRows.wasAnySuspectSince(key, sentMs)) return undefined;
  return (pod) => story.world.isRunning(pod) && !faults.isDisturbedSince(pod, sinceMs);
}

/** Returns whether a coordinator admits more requests than any plan has in flight. */
export function hasManyRequests({ requestsMax }: Shape): boolean {
  return requestsMax > 1_000;
}

function isQuiet({ story, faults, watch, call }: Parameters<typeof mustSucceed>[0]): boolean {
  const sinceMs = call.sentMs - DRAINED_MS;
  return (
    !watch.losses.hasAny &&
    faults.isCalmSince(sinceMs) &&
    !story.world.storage.some((pod) => faults.isDisturbedSince(pod, sinceMs))
  );
}

function isShortOfReplicas({ response }: ClientCall): boolean {
  if (response === undefined) return true;
  if (response.kind !== 'failed') return false;
  const { code } = response.failure;
  return code === 'quorum_unavailable' || code === 'timeout' || code === 'stale_replicas';
}
