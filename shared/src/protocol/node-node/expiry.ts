import { WRITE_ID_BYTES } from '../../causality/write-id.ts';
import { bytes, type Infer, list, struct, varint } from '../../codec/schema.ts';
import { VNODES_MAX } from '../../ring/position.ts';
import { FRAME_BYTES_MAX, FULL_KEY_BYTES_MAX } from '../limits.ts';
import { digest, writeId } from '../coordinator-node/replica.ts';

/**
 * A sweep frees the bytes of expired values (rule 41). The first owner of a vnode drives it:
 *
 *     to every member    sweepPoll    what is your time, and for which vnodes do you hold hints?  sweepPollAck
 *     to the replicas    sweepCheck   which of these rows do you have in another state?           sweepAck
 *     to the replicas    sweepFree    turn the expired values of these rows into tombstones
 *     to a coordinator   sweepAtomic  get these atomic keys, which deletes their expired values   sweepAck
 *
 * An owner that is short of space drives its own, and in place of `sweepCheck` sends:
 *
 *     to the holders of hints, then the replicas    sweepQuery   which of these values are live?  sweepAck
 */
export const sweepPoll = struct({ id: varint });
export const sweepPollAck = struct({ id: varint, wallMs: varint, hinted: list(varint, VNODES_MAX) });

export const SWEEP_ROWS_MAX = 64;
const key = bytes(FULL_KEY_BYTES_MAX);
const rows = list(struct({ key, digest }), SWEEP_ROWS_MAX);

export const sweepCheck = struct({ id: varint, rows });
export const sweepQuery = struct({
  id: varint,
  expiredMs: varint,
  rows: list(struct({ key, writeIds: list(writeId, FRAME_BYTES_MAX / WRITE_ID_BYTES) }), SWEEP_ROWS_MAX),
});
/** `differing` holds indexes into the rows of a `sweepCheck` or `sweepQuery`, or of the keys whose get failed. */
export const sweepAck = struct({ id: varint, differing: list(varint, SWEEP_ROWS_MAX) });
export const sweepFree = struct({ expiredMs: varint, rows });
export const sweepAtomic = struct({ id: varint, expiredMs: varint, keys: list(key, SWEEP_ROWS_MAX) });

export type SweptRow = Infer<typeof rows>[number];
export type QueriedRow = Infer<typeof sweepQuery>['rows'][number];
