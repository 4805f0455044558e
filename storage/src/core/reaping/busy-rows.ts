import type { IdsAtReapEpoch } from '@circlet/shared/causality/prune.ts';
import { fromLatin1, latin1 } from '@circlet/shared/codec/bytes.ts';
import { type SipKey, siphash } from '@circlet/shared/hash/siphash.ts';
import { EMPTY_FULL_HASH, rowHash, fullHash } from '@circlet/shared/merkle/hash.ts';
import { rangeOf } from '@circlet/shared/merkle/range.ts';
import { BUSY_ROWS_MAX, type BusyRow } from '@circlet/shared/protocol/node-node/reaping.ts';
import type { StoredRow } from '../replica/replica.ts';
import { stateOf } from '../store/row.ts';
import type { Locator } from '../store/store.ts';

interface RowAtRoundStart {
  readonly vnode: number;
  readonly hash: string;
  readonly superseded: IdsAtReapEpoch;
}

/**
 * The rows that this node writes during a reap round, as they were when the round began. The initiator leaves
 * them out when it compares owners (`comparison.ts`). After the round, the node ages their superseded ids
 * instead of pruning them in full.
 *
 * The record is in memory and bounded. Omitting a row is safe: the row is only left unpruned until the next
 * round.
 */
export class BusyRows {
  /** The reap epoch of the round. */
  readonly epoch: number;
  private readonly vnodes: number;
  /** By key, in the order of their first write. */
  private readonly rows = new Map<string, RowAtRoundStart>();
  private ids = 0;

  constructor(epoch: number, vnodes: number) {
    this.epoch = epoch;
    this.vnodes = vnodes;
  }

  /**
   * Records that the row `before` is overwritten in `epoch`. Only the first write of a row in the reap epoch
   * counts.
   */
  recordWrite({ prefix, key }: Locator, before: StoredRow, epoch: number): void {
    if (epoch !== this.epoch || this.rows.size >= ROWS_MAX || this.ids >= IDS_MAX || before === 'corrupt')
      return;
    if (before !== undefined && (before.changedIn >= epoch || before.suspectSince !== undefined)) return;
    const state = before && stateOf(before);
    const superseded = { all: state?.supersededIds ?? [], old: state?.pruned?.agedIds ?? [] };
    if (superseded.all.length === 0 && this.rows.size >= BUSY_ROWS_MAX) return;
    const hash = before === undefined ? EMPTY_FULL_HASH : fullHash(rowHash(prefix, before.digest));
    this.rows.set(latin1(key), { vnode: rangeOf(prefix, 0, this.vnodes).vnode, hash, superseded });
    this.ids += superseded.all.length;
  }

  supersededAtStart({ key }: Locator): IdsAtReapEpoch | undefined {
    const superseded = this.rows.get(latin1(key))?.superseded;
    return superseded?.all.length === 0 ? undefined : superseded;
  }

  report(clusterKey: SipKey): readonly BusyRow[] {
    const digest = (text: string): string => latin1(siphash(clusterKey, fromLatin1(text)));
    return [...this.rows].slice(0, BUSY_ROWS_MAX).map(([key, { vnode, hash, superseded }]) => ({
      vnode,
      key: digest(key),
      hash,
      old: digest(superseded.old.join('')),
    }));
  }
}

/** Together these limit the record to about 20 MB. It is held for about a minute after the round began. */
const ROWS_MAX = 8_192;
const IDS_MAX = 200_000;
