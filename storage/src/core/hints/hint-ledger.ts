import { must } from '@circlet/shared/assert.ts';
import { prefixesOf, wholeVnode } from '@circlet/shared/merkle/range.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, prefixOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { HintPage } from '@circlet/shared/protocol/node-node/hint.ts';
import type { WireStatePart } from '@circlet/shared/protocol/state-part.ts';
import type { SliceSize, Work } from '../background/job.ts';
import {
  addressOfHint,
  type HintAddress,
  type HintBacklog,
  HintTally,
  partsOfAddress,
  type TallyEntry,
} from './hint-tally.ts';
import { HintPasses } from './hint-passes.ts';
import { HintTargets } from './hint-targets.ts';
import type { StoredRow } from '../replica/replica.ts';
import { decodeRow, encodeRow, type Row } from '../store/row.ts';
import { paginate, partsOfRow } from '../transfer/state-parts.ts';
import {
  cursorAfter,
  justBefore,
  type Locator,
  type ScanResult,
  type Store,
  valueBytes,
} from '../store/store.ts';

/**
 * Limits on the hints that a node holds. They apply only at admission: an acknowledged hint is never evicted
 * (rule 6).
 */
export interface HintLimits {
  readonly hintKeysMax: number;
  /** The total size of keys and states. */
  readonly hintBytesMax: number;
}

/** Is notified of every write to a hint. */
export interface HintObserver {
  onWrite(at: Locator): void;
}

/**
 * The hints that this node holds: one state per key, with the set of slots that still need it (rule 5). A
 * hint targets slots of its vnode rather than nodes, so it follows a slot when the owner changes (rule 6). It
 * is deleted once every target has acknowledged exactly the state held. For a moving slot, both nodes must
 * acknowledge (rule 10).
 *
 * After a start or a corrupt hint, the ledger counts its hints in slices. Until it has finished, it answers as if
 * it had hints in every vnode and for every member.
 */
export class HintLedger {
  private readonly name: string;
  private readonly store: Store;
  private ring: Ring;
  private nodes: HintTargets;
  private readonly tally = new HintTally();
  private passes = new HintPasses();
  /** The position of the background scan. */
  private cursor: Locator | undefined;
  /** Corrupt hints found since the last `scanSlice`: acknowledged writes that were lost on this disk. */
  private lost = 0;
  /** The tally still includes a corrupt hint, which cannot be subtracted because its targets are unknown. */
  private needsRecount = false;
  /** During a count, the tally lacks the hints from this ring position on. */
  private uncountedFrom: number | undefined;
  observer: HintObserver | undefined;

  constructor(name: string, store: Store, ring: Ring) {
    this.name = name;
    this.store = store;
    this.ring = ring;
    this.nodes = new HintTargets(ring, this.name);
    this.recount();
  }

  /**
   * Switches to a new topology without reading any hint: there may be a million, and all nodes switch at the
   * same moment.
   */
  adopt(ring: Ring): void {
    const isOfSameCluster = ring.topology.generation === this.ring.topology.generation;
    this.ring = ring;
    this.nodes = new HintTargets(ring, this.name);
    this.passes = new HintPasses();
    this.cursor = undefined;
    // Vnode numbers and epochs are comparable only within one cluster generation.
    if (isOfSameCluster) this.tally.reassign(this.nodes.of);
    else this.recount();
  }

  get isCounting(): boolean {
    return this.uncountedFrom !== undefined;
  }

  /** Returns the backlogs for others to rely on. During a count, every member has at least one hint. */
  possibleBacklogs(wallMs: number): readonly HintBacklog[] {
    const { backlogs } = this;
    if (!this.isCounting) return backlogs;
    return this.ring.topology.members.map(
      ({ name }) =>
        backlogs.find(({ target }) => target === name) ?? {
          target: name,
          keys: 1,
          bytes: 0,
          oldestAtMs: wallMs,
        },
    );
  }

  /** The counted backlog of each target, in name order. */
  get backlogs(): readonly HintBacklog[] {
    return this.tally.backlogs;
  }

  countFor(target: string): number {
    return this.tally.countFor(target);
  }

  /**
   * Returns whether hints held here must delay the next phase of a move. Before reads switch, those are hints
   * for transition replicas. Afterwards they are hints for other slots of a vnode in which this node has
   * taken over a slot: once the old owner drops its row, two of the write's copies would be on this one disk.
   * A change of N waits for every target.
   */
  get blocksMove(): boolean {
    const { ring, name: self } = this;
    const { members, move } = ring.topology;
    if (move === undefined) return false;
    if (this.isCounting) return true;
    if (move.resize !== undefined) return this.backlogs.some(({ target }) => this.isBehind(target));
    const isSecondCopy = (address: HintAddress) => {
      const { vnode, slots } = partsOfAddress(address);
      const own = ring.slotOf(vnode, self);
      return (
        slots !== 1 << own && ring.isOwner(vnode, self) && ring.transitionReplicas(vnode)[own] !== undefined
      );
    };
    if (move.phase === 'switching') return this.tally.addresses.some(isSecondCopy);
    const transitionMembers = new Set(move.transitionReplicas.flat());
    return members.some(
      ({ name }, i) => transitionMembers.has(i) && !ring.isRemoved(name) && this.isBehind(name),
    );
  }

  private isBehind(target: string): boolean {
    return this.countFor(target) > 0 && !this.passes.keepsUp(target);
  }

  /** The vnodes for which this node may hold hints. */
  get vnodes(): readonly number[] {
    if (this.isCounting) return [...this.ring.topology.owners.keys()];
    return [...new Set(this.tally.addresses.map((address) => partsOfAddress(address).vnode))];
  }

  get held(): number {
    return this.store.count('hints');
  }

  /** The total size of the readable hints that have been counted. */
  get bytes(): number {
    return this.tally.bytes;
  }

  /** Returns whether the limits allow replacing `before` with `row`. Only the growth counts. */
  hasRoomFor(key: FullKey, before: StoredRow, row: Row, { hintKeysMax, hintBytesMax }: HintLimits): boolean {
    if (before === undefined && this.held >= hintKeysMax) return false;
    const bytesBefore = before === undefined || before === 'corrupt' ? 0 : bytesOf(key, before);
    const added = bytesOf(key, row) - bytesBefore;
    return added <= 0 || this.bytes + added <= hintBytesMax;
  }

  put(at: Locator, before: StoredRow, row: Row): void {
    this.store.put('hints', at, encodeRow(row));
    this.observer?.onWrite(at);
    if (before === 'corrupt') this.countLost();
    else if (before !== undefined) this.tallyAt(at)?.remove(this.tallyEntry(at.key, before));
    const tallyEntry = this.tallyEntry(at.key, row);
    this.tallyAt(at)?.add(tallyEntry);
    this.tally.noteAge(tallyEntry);
  }

  /** Deletes a hint that is empty or has no target left. */
  drop(at: Locator, row: Row): void {
    this.store.delete('hints', at);
    this.tallyAt(at)?.remove(this.tallyEntry(at.key, row));
  }

  /** Returns the hints for `target` among the next ones after the key `after`, which add up to about `size`. */
  page(target: string, after: FullKey, size: SliceSize): { readonly pages: Pages; readonly work: Work } {
    const { entries, next, work } = this.read(target, after, size);
    // During a count, a pass skips the vnodes that the tally lacks.
    if (this.ring.isMoving && !this.isCounting) {
      const keys = entries.map(({ key }) => key);
      this.passes.onPage(target, after, keys, next);
    }
    return { pages: inPages(entries, next), work };
  }

  private read(
    target: string,
    after: FullKey,
    size: SliceSize,
  ): { readonly entries: readonly WireStatePart[]; readonly next: FullKey; readonly work: Work } {
    const entries: WireStatePart[] = [];
    const work = { rows: 0, bytes: 0 };
    let cursor: Locator | undefined = after.length === 0 ? undefined : locate(after);
    // The key at which the target resumes. A corrupt entry has no usable key.
    let reached: FullKey = NO_KEY;
    for (const [first, end] of this.rangesFor(target)) {
      if ((cursor?.prefix ?? 0) >= end) continue;
      if ((cursor?.prefix ?? 0) < first) cursor = justBefore(first);
      for (let isAll = false; !isAll;) {
        const left = {
          entries: Math.max(1, size.rows - work.rows),
          bytes: Math.max(1, size.bytes - work.bytes),
        };
        const found = this.store.scanWithin('hints', cursor, { ...left, end });
        work.rows += found.entries.length;
        work.bytes += valueBytes(found.entries);
        for (const entry of found.entries) {
          cursor = entry.at;
          if (entry.kind === 'corrupt') continue;
          const row = decodeRow(entry.value);
          if (this.isFor(entry.at.key, row, target)) entries.push(...partsOfRow(entry.at.key, row));
          reached = entry.at.key;
        }
        ({ isAll } = found);
        reached = found.stoppedAt?.key ?? reached;
        const isFull = !isAll || work.rows > size.rows || work.bytes > size.bytes;
        if (isFull && reached.length > 0) return { entries, next: reached, work };
      }
    }
    return { entries, next: NO_KEY, work };
  }

  /** Returns the ring positions of the vnodes with hints for `target`, in order. A returning zone has many targets. */
  private rangesFor(target: string): readonly (readonly [first: number, end: number])[] {
    const addresses = this.tally.addresses.filter((address) => this.nodes.of(address).includes(target));
    const vnodes = new Set(addresses.map((address) => partsOfAddress(address).vnode));
    return [...vnodes]
      .toSorted((a, b) => a - b)
      .map((vnode) => prefixesOf(wholeVnode(vnode), this.ring.vnodes));
  }

  /**
   * Records that `target` has durably merged the state with this digest. Does nothing if the hint has changed
   * since.
   */
  markDelivered(target: string, key: FullKey, digest: string): void {
    this.passes.onAck(target, key);
    const at = locate(key);
    const found = this.store.get('hints', at);
    if (found.kind !== 'found') return;
    const row = decodeRow(found.value);
    if (row.digest !== digest) return;
    if (this.isFor(key, row, target)) this.removeTarget(target, at, row);
  }

  /**
   * Discards the hints for `target` that are not spared, in one slice of a few hundred rows after `after`.
   * Only an operator may request this (rule 6).
   */
  discard(target: string, after: Locator | undefined, isSpared: (at: Locator) => boolean): Discarded {
    const limits = { entries: SLICE_ROWS, bytes: SLICE_BYTES };
    const found = this.store.scanWithin('hints', after, limits);
    let keys = 0;
    let bytes = 0;
    for (const entry of found.entries) {
      if (entry.kind === 'corrupt' || isSpared(entry.at)) continue;
      const row = decodeRow(entry.value);
      if (!this.isFor(entry.at.key, row, target)) continue;
      this.removeTarget(target, entry.at, row);
      keys++;
      bytes += bytesOf(entry.at.key, row);
    }
    return { keys, bytes, reached: cursorAfter(found) };
  }

  /** Removes `target` from the hint's targets, and deletes the hint if none is left. */
  private removeTarget(target: string, at: Locator, row: Row): void {
    const { key } = at;
    const { disk } = must(this.ring.member(target), 'the target of a hint is a member');
    const next = this.withoutCovered(key, {
      ...row,
      covered: [...this.coveredNow(row), disk],
      changedIn: this.ring.topology.epoch,
    });
    this.tallyAt(at)?.remove(this.tallyEntry(key, row));
    if (next.hintSlots === 0) {
      this.store.delete('hints', at);
    } else {
      this.store.put('hints', at, encodeRow(next));
      this.tallyAt(at)?.add(this.tallyEntry(key, next));
    }
  }

  /**
   * Runs once a second, also while this node cannot offer its hints. Otherwise, when it is back on the bus, it would report
   * that their targets still keep up, and reads would switch to a node that lacks them (rule 10).
   */
  tick(nowMs: number): void {
    this.passes.tick(nowMs, (target) => this.countFor(target) > 0);
  }

  /**
   * Scans the next few hundred hints. A complete pass refreshes the age of the oldest hint. The scan deletes
   * corrupt hints, and any that has no target. Returns the number of corrupt hints found since the last call.
   */
  scanSlice(): number {
    const limits = { entries: SLICE_ROWS, bytes: SLICE_BYTES };
    // This runs every second, and there are usually no hints.
    const found = this.held === 0 ? EMPTY_SCAN : this.store.scanWithin('hints', this.cursor, limits);
    const { entries, isAll } = found;
    for (const entry of entries) {
      if (entry.kind === 'found') this.visit(entry.at, decodeRow(entry.value));
      else this.dropCorrupt(entry.at);
    }
    this.cursor = cursorAfter(found);
    if (isAll) this.tally.endScan();
    if (isAll && this.needsRecount && !this.isCounting) this.recount();
    const { lost } = this;
    this.lost = 0;
    return lost;
  }

  /** Deletes the corrupt hints at a ring position now, because the scan may take an hour to get there. */
  dropCorruptAt(prefix: number): void {
    for (const { kind, at } of this.store.scan('hints', justBefore(prefix), this.held, prefix + 1))
      if (kind === 'corrupt') this.dropCorrupt(at);
  }

  private dropCorrupt(at: Locator): void {
    if (this.store.readOnly) return;
    this.store.delete('hints', at);
    this.countLost();
  }

  private countLost(): void {
    this.lost++;
    this.needsRecount = true;
  }

  private visit(at: Locator, row: Row): void {
    const tallyEntry = this.tallyEntry(at.key, row);
    if (tallyEntry.targets.length === 0 && !this.store.readOnly) this.drop(at, row);
    else this.tally.noteAge(tallyEntry);
  }

  /** Counts the first slice at once, which usually is all. The job `hint_count` does the rest. */
  private recount(): void {
    this.tally.clear();
    this.passes = new HintPasses();
    this.needsRecount = false;
    this.uncountedFrom = 0;
    this.countSlice({ rows: SLICE_ROWS, bytes: SLICE_BYTES });
  }

  countSlice({ rows, bytes }: SliceSize): Work {
    const from = justBefore(must(this.uncountedFrom, 'a count is running'));
    const found = this.store.scanWithin('hints', from, { entries: rows, bytes });
    const last = cursorAfter(found);
    this.uncountedFrom = last && last.prefix + 1;
    // The scan stopped at a hint, and its position may hold more.
    const rest = last === undefined ? [] : this.store.scan('hints', last, this.held, this.uncountedFrom);
    const entries = [...found.entries, ...rest];
    for (const entry of entries)
      if (entry.kind === 'found') this.tally.add(this.tallyEntry(entry.at.key, decodeRow(entry.value)));
    return { rows: entries.length, bytes: valueBytes(entries) };
  }

  /** Returns the tally, unless a count has yet to reach the position and so will see the change itself. */
  private tallyAt({ prefix }: Locator): HintTally | undefined {
    return prefix < (this.uncountedFrom ?? Number.POSITIVE_INFINITY) ? this.tally : undefined;
  }

  private isFor(key: FullKey, row: Row, target: string): boolean {
    return this.targetsOf(key, row).includes(target);
  }

  /** Returns the disks that have acknowledged the hint in the current epoch. */
  private coveredNow({ covered, changedIn }: Row): readonly string[] {
    return changedIn === this.ring.topology.epoch ? covered : NO_NODE;
  }

  /** Returns the nodes of the hint's target slots that have not acknowledged it. */
  private targetsOf(key: FullKey, row: Row, address = this.addressOf(key, row)): readonly string[] {
    const names = this.nodes.of(address);
    const covered = this.coveredNow(row);
    if (covered.length === 0) return names;
    return names.filter((name) => !covered.includes(this.ring.member(name)?.disk ?? ''));
  }

  private addressOf(key: FullKey, { hintSlots }: Row): HintAddress {
    return addressOfHint(this.vnode(key), hintSlots);
  }

  /** Removes the slots whose nodes have all acknowledged the hint, and those nodes' disks from `covered`. */
  private withoutCovered(key: FullKey, row: Row): Row {
    const { ring } = this;
    const vnode = this.vnode(key);
    const remainingSlots = this.targetsOf(key, row).reduce(
      (slots, name) => slots | (1 << ring.slotOf(vnode, name)),
      0,
    );
    const disks = this.nodes.of(addressOfHint(vnode, remainingSlots)).map((name) => ring.member(name)?.disk);
    return { ...row, hintSlots: remainingSlots, covered: row.covered.filter((disk) => disks.includes(disk)) };
  }

  private tallyEntry(key: FullKey, row: Row): TallyEntry {
    const address = this.addressOf(key, row);
    const targets = this.targetsOf(key, row, address);
    return { address, targets, bytes: bytesOf(key, row), hintedAtMs: row.hintedAtMs };
  }

  private vnode(key: FullKey): number {
    return vnodeOf(positionOf(key), this.ring.vnodes);
  }
}

export interface Discarded {
  readonly keys: number;
  readonly bytes: number;
  /** Where to continue; undefined at the end of the table. */
  readonly reached: Locator | undefined;
}

function bytesOf(key: FullKey, { state }: Row): number {
  return key.length + state.length;
}

export function locate(key: FullKey): Locator {
  return { prefix: prefixOf(positionOf(key)), key };
}

type Pages = readonly Omit<HintPage, 'id'>[];

function inPages(entries: readonly WireStatePart[], next: FullKey): Pages {
  return paginate(entries).map(({ page, pages, entries: frame }) => {
    const more = page < pages - 1;
    return { entries: frame, more, next: more ? NO_KEY : next };
  });
}

const NO_NODE: readonly string[] = [];
export const NO_KEY = new Uint8Array(0);
const EMPTY_SCAN: ScanResult = { entries: [], isAll: true };
export const SLICE_ROWS = 500;
const SLICE_BYTES = 1024 * 1024;
