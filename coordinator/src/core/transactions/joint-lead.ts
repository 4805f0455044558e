import { crc32 } from '@circlet/shared/hash/crc32.ts';
import { JOINT_KEYS_MAX } from '@circlet/shared/protocol/coordinator-node/joint.ts';
import { commitsJointly } from '@circlet/shared/protocol/last-release.ts';
import { splitKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { NodeView } from '../cluster/node-view.ts';
import type { Operations } from '../rpc/operations.ts';
import type { TransactionRequest } from './contract.ts';

/** The owners that take part in a joint commit. */
export interface JointOwners {
  readonly lead: string;
  readonly voters: readonly string[];
}

/** A commit group of a busy node ends after 25 ms. */
const SLOW_COMMIT_MS = 40;

/**
 * Chooses the lead of a joint commit, or returns undefined if the transaction must take two phases (rule 63).
 *
 * One node must lead all keys, and moving a key costs a claim. So the choice depends only on the buckets: all coordinators
 * then agree, and the keys of a bucket stay where they are. Different buckets get different leads.
 */
export function jointOwnersOf(env: Operations, request: TransactionRequest): JointOwners | undefined {
  const { ring, nowMs } = env;
  // Only with three owners are the lead and one voter a majority.
  if (ring.topology.replicas !== 3 || ring.isMoving || !isSuitable(env, request)) return undefined;
  const keys = request.operations.map(({ key }) => key);
  const [owners = [], ...others] = keys.map(
    (key) => env.preferences(vnodeOf(positionOf(key), ring.vnodes)).owners,
  );
  if (owners.length !== 3 || others.some((each) => each.some((name) => !owners.includes(name))))
    return undefined;
  if (!owners.every((name) => commitsJointly(env.node(name).status.lastReport))) return undefined;

  const first = Math.min(...keys.map((key) => crc32(splitKey(key).bucket))) % owners.length;
  const byName = owners.toSorted();
  const usable = [...byName.slice(first), ...byName.slice(0, first)].filter(
    (name) => env.node(name).isWritable(nowMs) && ring.member(name)?.state === 'active',
  );
  const lead = usable.find((name) => !hasSlowCommits(env.node(name), nowMs));
  if (lead === undefined || usable.length < 2) return undefined;
  return { lead, voters: usable.filter((name) => name !== lead) };
}

/** A retry needs its refusal recorded, a lock's token is tested in the coordinator, and a large row needs memory. */
function isSuitable({ largeKeys }: Operations, { operations, identity }: TransactionRequest): boolean {
  return (
    operations.length <= JOINT_KEYS_MAX &&
    identity?.isRetry !== true &&
    operations.some(({ action }) => action.kind !== 'check') &&
    operations.every(
      ({ key, action }) =>
        (action.kind !== 'check' || action.lockToken === undefined) && largeKeys.bytesOf(key) === undefined,
    )
  );
}

/**
 * The lead writes each row twice, so under load it is late only because it has most to do. If transactions left it for that,
 * each key would be claimed again, and the next lead would be just as late. They leave it if its replies also stop coming.
 */
export function hasSlowCommits({ pace }: NodeView, nowMs: number): boolean {
  const commitMs = Math.max(pace.commitMs, pace.isLate ? nowMs - pace.repliedMs : 0);
  return pace.isHung || (pace.isSlow && commitMs > SLOW_COMMIT_MS);
}
