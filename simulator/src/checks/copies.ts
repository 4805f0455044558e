import { covers } from '@circlet/shared/causality/history.ts';
import { type KeyState, merge } from '@circlet/shared/causality/key-state.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { decodeRow, stateOf } from '@circlet/storage/core/store/row.ts';
import type { Table } from '@circlet/storage/core/store/store.ts';
import { Bits } from './bits.ts';
import type { KeyLedger, WriteRecord } from './key-ledger.ts';
import { keeps, Topologies } from './topologies.ts';
import type { WatchOptions } from './watch-options.ts';

/** One entry as the disk has it. */
export interface Held {
  readonly state: KeyState;
  readonly changedIn: number;
  readonly digest: string;
  readonly owed: number;
  readonly covered: readonly string[];
  /** It replaced a damaged entry and does not vouch yet. */
  readonly isSuspect: boolean;
  readonly bytes: Uint8Array;
}

export type Shelf = Map<string, Held>;
export type Shelves = Record<Table, Shelf>;

/** The writes of one key, by slot and by disk. */
export interface Spread {
  readonly slots: readonly Bits[];
  readonly disks: readonly Bits[];
}

/** Every entry of every disk as it became durable, and so all copies that there are of a write. */
export class Copies {
  /** What the disks say of the cluster. */
  readonly topologies = new Topologies();
  readonly disks = new Map<string, Shelves>();
  private readonly ledgerOf: WatchOptions['ledgerOf'];

  constructor({ ledgerOf }: Pick<WatchOptions, 'ledgerOf'>) {
    this.ledgerOf = ledgerOf;
  }

  diskOf(pod: string): Shelves {
    let shelves = this.disks.get(pod);
    if (shelves === undefined) {
      shelves = { rows: new Map(), hints: new Map() };
      this.disks.set(pod, shelves);
    }
    return shelves;
  }

  rowOf(pod: string, key: Uint8Array): Held | undefined {
    return this.disks.get(pod)?.rows.get(latin1(key));
  }

  /** Of the newest topology: those who are read, in slot order. */
  ownersOf(key: Uint8Array): readonly string[] {
    return this.topologies.ownersOf(key);
  }

  /** For each slot of the key, all writes that a copy for it holds or knows to be superseded. */
  slots(key: Uint8Array): readonly Bits[] {
    const ledger = this.ledgerOf(key);
    const owners = this.ownersOf(key);
    const slots = owners.map(() => ledger?.forgotten.copy() ?? new Bits());
    if (ledger === undefined) return slots;
    const name = latin1(key);
    for (const [pod, { rows, hints }] of this.ofMembers()) {
      const row = rows.get(name);
      const slot = owners.indexOf(pod);
      if (row !== undefined && slot >= 0) slots[slot]?.addAll(closureOf(ledger, row.state));
      const hint = hints.get(name);
      if (hint === undefined) continue;
      slots.forEach((bits, i) => {
        if ((hint.owed & (1 << i)) !== 0) bits.addAll(closureOf(ledger, hint.state));
      });
    }
    return slots;
  }

  /**
   * The same by disk, of those that have a copy for a slot: one that has it for two is lost at once. Who was read before is one of them, as
   * long as it keeps its rows: that is until no new owner stands for two.
   */
  private disksWith(key: Uint8Array): readonly Bits[] {
    const ledger = this.ledgerOf(key);
    if (ledger === undefined) return [];
    const name = latin1(key);
    const { newest } = this.topologies;
    return Array.from(this.ofMembers(), ([pod, { rows, hints }]) => {
      const isKeeper = newest !== undefined && keeps(newest, key, pod);
      const bits = isKeeper ? ledger.forgotten.copy() : new Bits();
      const [row, hint] = [rows.get(name), hints.get(name)];
      if (row !== undefined && isKeeper) bits.addAll(closureOf(ledger, row.state));
      if (hint !== undefined && hint.owed !== 0) bits.addAll(closureOf(ledger, hint.state));
      return bits;
    });
  }

  spreadOf(key: Uint8Array): Spread {
    return { slots: this.slots(key), disks: this.disksWith(key) };
  }

  /** What every member's disk has of the key, merged as a reader of all of them would. */
  merged(key: Uint8Array): KeyState | undefined {
    let whole: KeyState | undefined;
    for (const [, { rows, hints }] of this.ofMembers()) {
      for (const held of [rows.get(latin1(key)), hints.get(latin1(key))]) {
        if (held === undefined) continue;
        whole = whole === undefined ? held.state : merge(whole, held.state, NO_NODE).state;
      }
    }
    return whole;
  }

  *ofMembers(): Iterable<readonly [string, Shelves]> {
    for (const disk of this.disks) if (this.topologies.newest?.member(disk[0]) !== undefined) yield disk;
  }
}

export const NO_NODE: ReadonlySet<string> = new Set();

export function heldIn(value: Uint8Array): Held {
  const row = decodeRow(value);
  return {
    state: stateOf(row),
    changedIn: row.changedIn,
    digest: row.digest,
    owed: row.hintSlots,
    covered: row.covered,
    isSuspect: row.suspectSince !== undefined,
    bytes: row.state,
  };
}

/** Whether merging `small` into `large` would tell it nothing new. */
export function isCovered(small: KeyState, large: KeyState): boolean {
  const { state } = merge(large, small, NO_NODE);
  return covers(large.history, small.history) && dotsOf(state) === dotsOf(large);
}

function dotsOf({ siblings }: KeyState): string {
  return siblings.map(({ writeId, dots }) => writeId + dots.length).join();
}

export function closureOf(ledger: KeyLedger, { siblings, history }: KeyState): Bits {
  return ledger.closure(
    siblings.flatMap(({ writeId }) => ledger.find(writeId) ?? []),
    history,
  );
}

/** Two disks for one slot are one copy, and so is one disk for two slots. */
export function copiesOf({ slots, disks }: Spread, record: WriteRecord): number {
  return Math.min(countOf(slots, record), countOf(disks, record));
}

export function countOf(slots: readonly Bits[], { index }: WriteRecord): number {
  return slots.filter((bits) => bits.has(index)).length;
}
