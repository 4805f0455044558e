import { must } from '@circlet/shared/assert.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, prefixOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { HintPage } from '@circlet/shared/protocol/hint.ts';
import { REPLICAS_MAX } from '@circlet/shared/protocol/limits.ts';
import type { StatePartSent } from '@circlet/shared/protocol/state-part.ts';
import { type Counted, HintTally, type Owed, type Place } from './hint-tally.ts';
import type { StoredRow } from '../replica/replica.ts';
import { decodeRow, encodeRow, type Row } from '../store/row.ts';
import { inFrames, partsOfRow } from '../transfer/state-parts.ts';
import type { Locator, ScanResult, Store } from '../store/store.ts';

/** Of what a node holds for others. They work at admission only: what was acknowledged stays (protocol.md, rule 6). */
export interface HintLimits {
  readonly hintKeysMax: number;
  /** Keys and states together. */
  readonly hintBytesMax: number;
}

/** Who has to know of every write to a hint. */
export interface HintObserver {
  wrote(at: Locator): void;
}

/**
 * The hints this node holds: one state per key with the set of slots it is still owed to (protocol.md, rule 5). A hint
 * belongs to a slot of its vnode, not to a node, so it follows the slot when owners change (rule 6). It goes only when
 * every owner proved that it covers exactly the state held; of a slot that moves, both its nodes (rule 10).
 */
export class HintLedger {
  private readonly store: Store;
  private ring: Ring;
  /** By place. */
  private nodes: readonly (readonly string[])[];
  private readonly tally = new HintTally();
  /** Where the pass is that is under way. */
  private cursor: Locator | undefined;
  /** Hints whose checksum failed, found since the last `observe`: acknowledged writes that were lost on this disk. */
  private lost = 0;
  /** One of them is counted still: whom it was owed to, nobody knows any more. */
  private isOff = false;
  observer: HintObserver | undefined;

  constructor(store: Store, ring: Ring) {
    this.store = store;
    this.ring = ring;
    this.nodes = nodesOf(ring);
    this.recount();
  }

  /** Reads no hint: there may be a million, and everybody gets a new topology at the same moment. */
  adopt(ring: Ring): void {
    const isOfSameCluster = ring.topology.generation === this.ring.topology.generation;
    this.ring = ring;
    this.nodes = nodesOf(ring);
    this.cursor = undefined;
    // Only within one cluster have vnodes the same numbers, and epochs one order.
    if (isOfSameCluster) this.tally.moved(this.nodes);
    else this.recount();
  }

  /** What each node is owed, in name order. */
  get owed(): readonly Owed[] {
    return this.tally.owed;
  }

  owedToNode(target: string): number {
    return this.tally.of(target);
  }

  /**
   * Whether the next step of a move has to wait for hints that this node holds: for what is owed to owners-to-be; and then for what it has
   * for others of a vnode of which it has taken a slot. When the old owner drops its row, that would be one disk for two copies.
   */
  holdsUpMove(self: string): boolean {
    const { ring } = this;
    const { members, move } = ring.topology;
    if (move === undefined) return false;
    const isSecondCopy = (place: Place) => {
      const [vnode, slot] = [Math.floor(place / REPLICAS_MAX), place % REPLICAS_MAX];
      const own = ring.slotOf(vnode, self);
      return slot !== own && ring.isOwner(vnode, self) && ring.transitionReplicas(vnode)[own] !== undefined;
    };
    if (move.phase === 'switching') return this.tally.places.some(isSecondCopy);
    const coming = new Set(move.transitionReplicas.flat());
    return members.some(({ name }, i) => coming.has(i) && this.owedToNode(name) > 0);
  }

  get held(): number {
    return this.store.count('hints');
  }

  /** Of all that can be read. */
  get bytes(): number {
    return this.tally.bytes;
  }

  /** Whether there is room for what a hint is to become, which counts by what it adds. */
  hasRoomFor(key: FullKey, before: StoredRow, row: Row, { hintKeysMax, hintBytesMax }: HintLimits): boolean {
    if (before === undefined && this.held >= hintKeysMax) return false;
    const had = before === undefined || before === 'corrupt' ? 0 : bytesOf(key, before);
    const added = bytesOf(key, row) - had;
    return added <= 0 || this.bytes + added <= hintBytesMax;
  }

  put(at: Locator, before: StoredRow, row: Row): void {
    this.store.put('hints', at, encodeRow(row));
    this.observer?.wrote(at);
    if (before === 'corrupt') this.foundLost();
    else if (before !== undefined) this.tally.remove(this.counted(at.key, before));
    const counted = this.counted(at.key, row);
    this.tally.add(counted);
    this.tally.saw(counted);
  }

  /** There is nothing in it: it stood for one that was damaged. */
  drop(at: Locator, row: Row): void {
    this.store.delete('hints', at);
    this.tally.remove(this.counted(at.key, row));
  }

  /** The next states owed to `target` behind the key `after`: about `PAGE_BYTES` of them, or one larger state. */
  page(target: string, after: FullKey): readonly Omit<HintPage, 'id'>[] {
    const entries: StatePartSent[] = [];
    let bytes = 0;
    let cursor: Locator | undefined = after.length === 0 ? undefined : locate(after);
    // Where the target goes on. A corrupt entry has no key that could say it.
    let reached: FullKey = NO_KEY;
    for (let scanned = 0; scanned < PAGE_SCAN_MAX || reached.length === 0; scanned += PAGE_SCAN_STEP) {
      const limits = { entries: PAGE_SCAN_STEP, bytes: PAGE_BYTES };
      const { entries: found } = this.store.scanWithin('hints', cursor, limits);
      if (found.length === 0) return inPages(entries, NO_KEY);
      for (const entry of found) {
        cursor = entry.at;
        if (entry.kind === 'corrupt') continue;
        const row = decodeRow(entry.value);
        if (this.isOwedTo(entry.at.key, row, target)) {
          if (entries.length > 0 && bytes + row.state.length > PAGE_BYTES) return inPages(entries, reached);
          entries.push(...partsOfRow(entry.at.key, row));
          bytes += row.state.length + entry.at.key.length;
        }
        reached = entry.at.key;
      }
    }
    return inPages(entries, reached);
  }

  /** `target` durably covers the state with this digest. Anything merged into the hint since is owed anew. */
  discharge(target: string, key: FullKey, digest: string): void {
    const at = locate(key);
    const found = this.store.get('hints', at);
    if (found.kind !== 'found') return;
    const row = decodeRow(found.value);
    if (row.digest !== digest) return;
    if (this.isOwedTo(key, row, target)) this.settle(target, at, row);
  }

  /**
   * Discards what is owed to `target` and is not to be spared, from behind `after` on and some hundreds of rows a call. Nobody
   * but an operator may want that (rule 6).
   */
  discard(target: string, after: Locator | undefined, isSpared: (at: Locator) => boolean): Discarded {
    const limits = { entries: STEP_ROWS, bytes: STEP_BYTES };
    const { entries, isAll } = this.store.scanWithin('hints', after, limits);
    let keys = 0;
    let bytes = 0;
    for (const entry of entries) {
      if (entry.kind === 'corrupt' || isSpared(entry.at)) continue;
      const row = decodeRow(entry.value);
      if (!this.isOwedTo(entry.at.key, row, target)) continue;
      this.settle(target, entry.at, row);
      keys++;
      bytes += bytesOf(entry.at.key, row);
    }
    return { keys, bytes, reached: isAll ? undefined : entries.at(-1)?.at };
  }

  /** It is owed to `target` no more, and goes when it is owed to nobody else. */
  private settle(target: string, at: Locator, row: Row): void {
    const { key } = at;
    const { disk } = must(this.ring.member(target), 'hints are owed to members');
    const next = this.withoutCovered(key, {
      ...row,
      covered: [...this.coveredNow(row), disk],
      changedIn: this.ring.topology.epoch,
    });
    this.tally.remove(this.counted(key, row));
    if (next.hintSlots === 0) {
      this.store.delete('hints', at);
    } else {
      this.store.put('hints', at, encodeRow(next));
      this.tally.add(this.counted(key, next));
    }
  }

  /**
   * Looks at some hundreds of rows a call; a whole pass over the table renews the age of the oldest. What is owed only to a slot that was
   * to be added, and never was, goes; and so does what went bad, which nobody can be told any more. How many did so since the last call.
   */
  observe(): number {
    const limits = { entries: STEP_ROWS, bytes: STEP_BYTES };
    // Every second, and nearly always there are none.
    const { entries, isAll } =
      this.held === 0 ? NOTHING : this.store.scanWithin('hints', this.cursor, limits);
    for (const entry of entries) {
      if (entry.kind === 'found') this.look(entry.at, decodeRow(entry.value));
      else this.giveUp(entry.at);
    }
    this.cursor = isAll ? undefined : entries.at(-1)?.at;
    if (isAll) this.tally.passed();
    if (isAll && this.isOff) this.recount();
    const { lost } = this;
    this.lost = 0;
    return lost;
  }

  private giveUp(at: Locator): void {
    if (this.store.readOnly) return;
    this.store.delete('hints', at);
    this.foundLost();
  }

  private foundLost(): void {
    this.lost++;
    this.isOff = true;
  }

  private look(at: Locator, row: Row): void {
    const counted = this.counted(at.key, row);
    if (counted.targets.length === 0 && !this.store.readOnly) this.drop(at, row);
    else this.tally.saw(counted);
  }

  private recount(): void {
    this.tally.clear();
    this.isOff = false;
    for (let after: Locator | undefined; ; ) {
      const entries = this.store.scan('hints', after, START_STEP);
      for (const entry of entries)
        if (entry.kind === 'found') this.tally.add(this.counted(entry.at.key, decodeRow(entry.value)));
      const last = entries.at(-1);
      if (last === undefined) break;
      after = last.at;
    }
  }

  private isOwedTo(key: FullKey, row: Row, target: string): boolean {
    return this.targetsOf(key, row).includes(target);
  }

  /** Disks that cover it, as far as this topology goes. */
  private coveredNow({ covered, changedIn }: Row): readonly string[] {
    return changedIn === this.ring.topology.epoch ? covered : NO_NODE;
  }

  /** Nodes of the slots that are owed it which do not cover it. */
  private targetsOf(key: FullKey, row: Row, places = this.placesOf(key, row)): readonly string[] {
    const names = places.flatMap((place) => this.nodes[place] ?? NO_NODE);
    const covered = this.coveredNow(row);
    if (covered.length === 0) return names;
    return names.filter((name) => !covered.includes(this.ring.member(name)?.disk ?? ''));
  }

  /** The slots that are owed it. */
  private placesOf(key: FullKey, { hintSlots }: Row): readonly Place[] {
    const first = this.vnode(key) * REPLICAS_MAX;
    const places: Place[] = [];
    for (let slot = 0; slot < REPLICAS_MAX; slot++)
      if ((hintSlots & (1 << slot)) !== 0) places.push(first + slot);
    return places;
  }

  /** Owed to those slots only of which some node does not cover it; the disks of the others say nothing any more. */
  private withoutCovered(key: FullKey, row: Row): Row {
    const { ring } = this;
    const vnode = this.vnode(key);
    const left = this.targetsOf(key, row).reduce((slots, name) => slots | (1 << ring.slotOf(vnode, name)), 0);
    const isOfLeft = (name: string) => (left & (1 << ring.slotOf(vnode, name))) !== 0;
    const disks = ring
      .writeReplicas(vnode)
      .filter(isOfLeft)
      .map((name) => ring.member(name)?.disk);
    return { ...row, hintSlots: left, covered: row.covered.filter((disk) => disks.includes(disk)) };
  }

  private counted(key: FullKey, row: Row): Counted {
    const places = this.placesOf(key, row);
    const targets = this.targetsOf(key, row, places);
    return { places, targets, bytes: bytesOf(key, row), hintedAtMs: row.hintedAtMs };
  }

  private vnode(key: FullKey): number {
    return vnodeOf(positionOf(key), this.ring.vnodes);
  }
}

export interface Discarded {
  readonly keys: number;
  readonly bytes: number;
  /** Undefined at the end. */
  readonly reached: Locator | undefined;
}

/** Who keeps each slot, by place: of one that moves both its nodes. */
function nodesOf(ring: Ring): readonly (readonly string[])[] {
  return ring.topology.owners.flatMap((_, vnode) => {
    const owners = ring.owners(vnode);
    const seconds = ring.transitionReplicas(vnode);
    return Array.from({ length: REPLICAS_MAX }, (__, slot) =>
      [owners[slot], seconds[slot]].filter((name) => name !== undefined),
    );
  });
}

function bytesOf(key: FullKey, { state }: Row): number {
  return key.length + state.length;
}

export function locate(key: FullKey): Locator {
  return { prefix: prefixOf(positionOf(key)), key };
}

function inPages(entries: readonly StatePartSent[], next: FullKey): readonly Omit<HintPage, 'id'>[] {
  return inFrames(entries).map((of, i, { length }) => {
    const more = i < length - 1;
    return { entries: of, more, next: more ? NO_KEY : next };
  });
}

const NO_NODE: readonly string[] = [];
export const NO_KEY = new Uint8Array(0);
/** Little enough that a target under load is not stalled by merging it in one turn. */
const PAGE_BYTES = 256 * 1024;
const PAGE_SCAN_STEP = 200;
const PAGE_SCAN_MAX = 2000;
const NOTHING: ScanResult = { entries: [], isAll: true };
const STEP_ROWS = 500;
const STEP_BYTES = 1024 * 1024;
/** Rows read at once at start: states can be large. */
const START_STEP = 100;
