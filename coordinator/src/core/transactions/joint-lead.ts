import { crc32 } from '@circlet/shared/hash/crc32.ts';
import { JOINT_KEYS_MAX } from '@circlet/shared/protocol/coordinator-node/joint.ts';
import { commitsJointly } from '@circlet/shared/protocol/last-release.ts';
import { splitKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Operations } from '../rpc/operations.ts';
import type { TransactionRequest } from './contract.ts';

/** The owners that take part in a joint commit. */
export interface JointOwners {
  readonly lead: string;
  readonly voters: readonly string[];
}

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
  const lead = usable.find((name) => !env.node(name).isSlow);
  if (lead === undefined || usable.length < 2) return undefined;
  return { lead, voters: usable.filter((name) => name !== lead) };
}

/** A lock's token is tested in the coordinator, and a large row needs memory. */
function isSuitable({ largeKeys }: Operations, { operations }: TransactionRequest): boolean {
  return (
    operations.length <= JOINT_KEYS_MAX &&
    operations.some(({ action }) => action.kind !== 'check') &&
    operations.every(
      ({ key, action }) =>
        (action.kind !== 'check' || action.lockToken === undefined) && largeKeys.bytesOf(key) === undefined,
    )
  );
}
