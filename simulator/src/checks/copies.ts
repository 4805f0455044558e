import { covers } from '@circlet/shared/causality/history.ts';
import { type KeyState, merge } from '@circlet/shared/causality/key-state.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { decodeRow, stampOf, stateOf } from '@circlet/storage/core/store/row.ts';
import type { Table } from '@circlet/storage/core/store/store.ts';
import { Bits } from './bits.ts';
import type { KeyLedger, WriteRecord } from './key-ledger.ts';
import { isPresent, isReplicaOf, slotsOf, targetSlotsOf, Topologies } from './topologies.ts';
import type { WatchOptions } from './watch-options.ts';

/** A row or hint as it is stored on a disk. */
export interface StoredEntry {
  readonly state: KeyState;
  readonly changedIn: number;
  readonly digest: string;
  /** Means nothing in a hint. */
  readonly stamp: number;
  readonly hintSlots: number;
  readonly covered: readonly string[];
  /** Whether the entry replaced a corrupt one and is not authoritative yet. */
  readonly isSuspect: boolean;
  readonly bytes: Uint8Array;
}

export type TableMirror = Map<string, StoredEntry>;
export type DiskMirror = Record<Table, TableMirror>;

/** The writes of one key that each slot and each disk has. */
export interface Spread {
  readonly slots: readonly Bits[];
  readonly disks: readonly Bits[];
}

/** A mirror of every durable entry on every disk, from which the checks count the copies of a write. */
export class Copies {
  /** The topologies that the disks have recorded. */
  readonly topologies = new Topologies();
  readonly disks = new Map<string, DiskMirror>();
  private readonly ledgerOf: WatchOptions['ledgerOf'];

  constructor({ ledgerOf }: Pick<WatchOptions, 'ledgerOf'>) {
    this.ledgerOf = ledgerOf;
  }

  diskOf(pod: string): DiskMirror {
    return this.disks.getOrInsertComputed(pod, () => ({ rows: new Map(), hints: new Map() }));
  }

  rowOf(pod: string, key: Uint8Array): StoredEntry | undefined {
    return this.disks.get(pod)?.rows.get(latin1(key));
  }

  /** Returns the key's owners in the newest topology, in slot order. */
  ownersOf(key: Uint8Array): readonly string[] {
    return this.topologies.ownersOf(key);
  }

  /**
   * Returns, for each slot of the key, the writes that its owner's row or a hint for it stores or has
   * superseded.
   */
  slots(key: Uint8Array): readonly Bits[] {
    const ledger = this.ledgerOf(key);
    const owners = this.ownersOf(key);
    if (ledger === undefined) return owners.map(() => new Bits());
    const { newest } = this.topologies;
    const name = latin1(key);
    // The heir of a removed owner holds the slot's copy, although it is not read yet.
    const holders = owners.map((owner, slot) =>
      newest?.isRemoved(owner) === true ? slotsOf(newest, key)[slot]?.transitionReplica : owner,
    );
    const slots = holders.map((holder) => (holder === undefined ? new Bits() : ledger.reaped.copy()));
    for (const [pod, { rows, hints }] of this.memberDisks()) {
      const row = rows.get(name);
      const slot = holders.indexOf(pod);
      if (row !== undefined && slot >= 0) slots[slot]?.addAll(closureOf(ledger, row.state));
      const hint = hints.get(name);
      if (hint === undefined || newest === undefined) continue;
      // A wave that is still filling can be cancelled, and then a hint is for its own slots again.
      const mayBeCancelled = newest.topology.move?.phase === 'filling' && hint.hintSlots < 2 ** newest.slots;
      const targets = mayBeCancelled ? hint.hintSlots : targetSlotsOf(newest, hint.hintSlots);
      slots.forEach((bits, i) => {
        if ((targets & (1 << i)) !== 0) bits.addAll(closureOf(ledger, hint.state));
      });
    }
    return slots;
  }

  /**
   * Returns the same sets per disk, because a disk that holds copies for two slots loses both at once. A
   * former owner counts while it keeps its rows, which it does until no new owner holds two slots' copies.
   */
  private disksWith(key: Uint8Array): readonly Bits[] {
    const ledger = this.ledgerOf(key);
    if (ledger === undefined) return [];
    const name = latin1(key);
    const { newest } = this.topologies;
    return Array.from(this.memberDisks(), ([pod, { rows, hints }]) => {
      const isWriteReplica = newest !== undefined && isReplicaOf(newest, key, pod);
      const bits = isWriteReplica ? ledger.reaped.copy() : new Bits();
      const [row, hint] = [rows.get(name), hints.get(name)];
      if (row !== undefined && isWriteReplica) bits.addAll(closureOf(ledger, row.state));
      if (hint !== undefined && hint.hintSlots !== 0) bits.addAll(closureOf(ledger, hint.state));
      return bits;
    });
  }

  spreadOf(key: Uint8Array): Spread {
    return { slots: this.slots(key), disks: this.disksWith(key) };
  }

  /** Returns the merge of all rows and hints that members have for the key. */
  merged(key: Uint8Array): KeyState | undefined {
    let merged: KeyState | undefined;
    for (const [, { rows, hints }] of this.memberDisks()) {
      for (const entry of [rows.get(latin1(key)), hints.get(latin1(key))]) {
        if (entry === undefined) continue;
        merged = merged === undefined ? entry.state : merge(merged, entry.state, NO_NODE).state;
      }
    }
    return merged;
  }

  *memberDisks(): Iterable<readonly [string, DiskMirror]> {
    for (const disk of this.disks) if (isPresent(this.topologies.newest, disk[0])) yield disk;
  }
}

export const NO_NODE: ReadonlySet<string> = new Set();

export function decodeEntry(value: Uint8Array): StoredEntry {
  const row = decodeRow(value);
  return {
    state: stateOf(row),
    changedIn: row.changedIn,
    digest: row.digest,
    stamp: stampOf(row),
    hintSlots: row.hintSlots,
    covered: row.covered,
    isSuspect: row.suspectSince !== undefined,
    bytes: row.state,
  };
}

/** Returns whether merging `small` into `large` would add nothing. */
export function isCovered(small: KeyState, large: KeyState): boolean {
  const { state } = merge(large, small, NO_NODE);
  return covers(large.history, small.history) && dotsOf(state) === dotsOf(large);
}

function dotsOf({ siblings }: KeyState): string {
  return siblings.map(({ writeId, dots }) => writeId + dots.length).join();
}

/** Returns the writes that a state stores or has superseded. */
export function closureOf(ledger: KeyLedger, { siblings, history }: KeyState): Bits {
  return ledger.closure(
    siblings.flatMap(({ writeId }) => ledger.find(writeId) ?? []),
    history,
  );
}

/**
 * Counts the independent copies of a write: two disks for one slot are one copy, and so is one disk for two
 * slots.
 */
export function copiesOf({ slots, disks }: Spread, record: WriteRecord): number {
  return Math.min(countOf(slots, record), countOf(disks, record));
}

export function countOf(slots: readonly Bits[], { index }: WriteRecord): number {
  return slots.filter((bits) => bits.has(index)).length;
}
