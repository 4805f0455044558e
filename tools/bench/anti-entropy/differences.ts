import { encodeState } from '@circlet/shared/causality/state-codec.ts';
import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { decodeRow } from '@circlet/storage/core/store/row.ts';
import type { Owner } from './owner.ts';
import type { Pair } from './pair.ts';
import { locate, rowOf, stateOf, writeIdOf } from './states.ts';

/**
 * How the lagging owner differs: it lacks the key, or it holds the version that the other owner's write
 * replaced.
 */
export type DifferenceKind = 'missing' | 'older';

/** A write that only one owner has. */
export interface Difference {
  readonly n: number;
  readonly version: number;
}

const MERGES_PER_COMMIT = 500;

/**
 * Makes the owners diverge as they do in production: a coordinator's merge request reaches only one of them.
 */
export class Differences {
  private readonly pair: Pair;
  private readonly filled: number;
  private readonly versions = new Map<number, number>();
  private added = 0;
  private replaced = 0;
  private requests = 0;

  constructor(pair: Pair, filled: number) {
    this.pair = pair;
    this.filled = filled;
  }

  /**
   * Picks the next keys to diverge. It cycles through the keys, so that a key is not in the page cache merely
   * from its last change.
   */
  draw(kind: DifferenceKind, count: number): readonly Difference[] {
    return Array.from({ length: count }, () => {
      const n = kind === 'missing' ? this.filled + this.added++ : this.replaced++ % this.filled;
      const version = (this.versions.get(n) ?? (kind === 'missing' ? 0 : 1)) + 1;
      this.versions.set(n, version);
      return { n, version };
    });
  }

  write(differences: readonly Difference[]): void {
    const { ahead, nowMs } = this.pair;
    for (let from = 0; from < differences.length; from += MERGES_PER_COMMIT) {
      const events = differences
        .slice(from, from + MERGES_PER_COMMIT)
        .map((each) => ({ kind: 'message' as const, from: coordinatorOf(ahead), message: this.merge(each) }));
      const effects = ahead.runGroup(events, nowMs);
      const merged = effects.filter(
        (effect) => effect.kind === 'send' && effect.message.kind === 'mergeReply',
      );
      if (merged.length !== events.length) throw new Error(`not merged: ${JSON.stringify(effects)}`);
    }
  }

  private merge({ n, version }: Difference): Message {
    const singleAttempt = [writeIdOf(n, version), ...(version === 1 ? [] : [writeIdOf(n, version - 1)])];
    return {
      kind: 'merge',
      id: ++this.requests,
      deadlineMs: Math.floor(this.pair.nowMs) + 5_000,
      key: locate(n).key,
      hintSlots: 0,
      singleAttempt,
      clearsSuspect: false,
      requires: [],
      state: encodeState(stateOf(n, version)),
    };
  }
}

/** Returns the lower bound on traffic: the size of the differing states, without the cost of finding them. */
export function minimumBytes(differences: readonly Difference[]): number {
  return differences.reduce((sum, { n, version }) => sum + encodeState(stateOf(n, version)).length, 0);
}

/** Returns whether the owner holds exactly this write, with no other version or sibling. */
export function hasArrived({ store }: Owner, { n, version }: Difference): boolean {
  const found = store.get('rows', locate(n));
  return found.kind === 'found' && decodeRow(found.value).digest === decodeRow(rowOf(n, version)).digest;
}

function coordinatorOf({ boot, epoch, topology }: Owner): FrameHeader {
  const sender = { cluster: 'cluster!', role: 'coordinator' as const, name: 'p', boot: 'coordinator' };
  return { ...sender, toBoot: boot, number: 0, epoch, topology };
}
