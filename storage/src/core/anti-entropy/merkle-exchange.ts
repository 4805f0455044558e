import { unreachable } from '@circlet/shared/assert.ts';
import type { Words128 } from '@circlet/shared/hash/md5.ts';
import {
  isNothing,
  NOTHING,
  NOTHING_SHORT,
  NOTHING_WHOLE,
  rowHash,
  shortHash,
  wholeHash,
  xor,
} from '@circlet/shared/merkle/hash.ts';
import {
  childOf,
  FANOUT,
  LEVEL_MAX,
  prefixesOf,
  type Range,
  rangeOf,
  wholeVnode,
} from '@circlet/shared/merkle/range.ts';
import { TREE_DEPTH } from '@circlet/shared/merkle/tree.ts';
import { ROWS_LISTED_MAX, type TreeNodes } from '@circlet/shared/protocol/anti-entropy.ts';
import { STATE_PART_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { StatePartSent } from '@circlet/shared/protocol/state-part.ts';
import { RESTORED_DISK, type Ring } from '@circlet/shared/ring/topology.ts';
import { toPeer, type Step } from '../effects.ts';
import { inFrames, partBytes } from '../transfer/state-parts.ts';
import type { Entry, Store } from '../store/store.ts';
import type { Budget } from '../transfer/budget.ts';
import {
  dotsIn,
  partsOfEntries,
  placesIn,
  rowsAt,
  rowsIn,
  type Stretch,
  stretchOf,
} from '../transfer/positions.ts';
import { type Compare, type Give, type Reconcile, type Round, type Task, Tasks } from './tasks.ts';
import { hashOf, type Trees } from './trees.ts';

/**
 * Finds the rows that two owners have otherwise (`protocol/anti-entropy.ts`). What a peer says becomes a task; a task compares
 * it with what is here when its turn comes, and says what is one step nearer to the rows. The last task is done first: the
 * walk goes deep before it goes wide, so that little is waiting however much differs.
 */
export class Walk {
  private readonly name: string;
  private readonly store: Store;
  private readonly budget: Budget;
  private readonly ring: Ring;
  private readonly trees: Trees;
  private readonly damaged: Damaged;
  private readonly peers: ReadonlySet<string>;
  private readonly tasks = new Tasks();
  /** Vnodes of which a walk is under way, and when it was last heard of. */
  private readonly walked = new Map<number, number>();
  /** By vnode, the rounds that have had to wait for a walk since it last brought something new, and since when. */
  private readonly waiting = new Map<number, Map<RoundOf, number>>();
  /** By their place, rows of others that had nothing new: one whose disk is full has them for as long as it is. */
  private readonly covered = new Map<number, string>();

  constructor(name: string, store: Store, budget: Budget, ring: Ring, trees: Trees, damaged: Damaged) {
    this.name = name;
    this.store = store;
    this.budget = budget;
    this.ring = ring;
    this.trees = trees;
    this.damaged = damaged;
    const owners = Array.from({ length: ring.vnodes }, (_, vnode) => ring.owners(vnode));
    this.peers = new Set(owners.filter((names) => names.includes(name)).flat());
  }

  get isBusy(): boolean {
    return !this.tasks.isEmpty;
  }

  /** There is something that both own. */
  isWith(peer: string): boolean {
    return this.peers.has(peer);
  }

  /** What a round begins with; undefined when there is nothing to compare, or nothing that is not compared already. */
  rootsFor(peer: string, nowMs: number): MessageOf<'treeRoots'> | undefined {
    // The answers would come on top of those of the last round, and with a full disk there are as many each time.
    if (this.tasks.areFor(peer)) return undefined;
    const roots = [];
    for (let vnode = 0; vnode < this.ring.vnodes; vnode++) {
      if (this.isCompared(vnode, peer) && !this.mustWait(vnode, `to ${peer}`, nowMs))
        roots.push({ vnode, hash: wholeHash(this.trees.hash(wholeVnode(vnode))) });
    }
    return roots.length === 0 ? undefined : { kind: 'treeRoots', roots };
  }

  add(task: Task): void {
    this.tasks.add(task);
  }

  drop(peer: string): void {
    this.tasks.drop(peer);
  }

  /** Does the last task, or the next part of it. */
  work(step: Step): void {
    const task = this.tasks.next();
    if (task === undefined) return;
    this.budget.rows--;
    switch (task.kind) {
      case 'round':
        this.compareRoots(step, task);
        break;
      case 'compare':
        this.compare(step, task);
        break;
      case 'reconcile':
        this.reconcile(step, task);
        break;
      case 'give':
        this.give(step, task);
        break;
      default:
        unreachable(task);
    }
  }

  private isCompared(vnode: number, peer: string): boolean {
    return this.isWhole(vnode, this.name) && this.isWhole(vnode, peer) && this.trees.isBuilt(vnode);
  }

  /**
   * The second nodes of slots that move, and whoever is refilled, get what they lack otherwise: from both they would get it twice.
   * Only a disk that was restored has rows that others may be waiting for.
   */
  private isWhole(vnode: number, node: string): boolean {
    if (!this.ring.isOwner(vnode, node)) return false;
    const member = this.ring.member(node);
    return member?.state !== 'refilling' || member.disk.startsWith(RESTORED_DISK);
  }

  /**
   * One walk at a time: two would send the same rows, and a node that has none gets them from one owner, not from all. But nobody waits
   * twice for walks that bring nothing, as those with a full disk: rounds keep their beat, so it would be the same peer each time.
   */
  private mustWait(vnode: number, round: RoundOf, nowMs: number): boolean {
    const waiting = this.waiting.get(vnode);
    const sinceMs = waiting?.get(round) ?? nowMs;
    const isWalked = nowMs - (this.walked.get(vnode) ?? Number.NEGATIVE_INFINITY) <= SILENCE_MS;
    const waits = this.tasks.areAbout(vnode) || (isWalked && nowMs - sinceMs <= SILENCE_MS);
    if (waits) this.waiting.set(vnode, (waiting ?? new Map<RoundOf, number>()).set(round, sinceMs));
    else waiting?.delete(round);
    return waits;
  }

  /** A walk of the vnode that lies there has brought a row. */
  heard(prefix: number, nowMs: number, isNew: boolean): void {
    const { vnode } = rangeOf(prefix, 0, this.ring.vnodes);
    this.walked.set(vnode, nowMs);
    if (isNew) this.waiting.delete(vnode);
  }

  /** What was told of a place was here already, and more. */
  covers(prefix: number, digest: string): void {
    if (this.covered.size < COVERED_MAX) this.covered.set(prefix, shortHash(rowHash(prefix, digest)));
  }

  private firstOf(range: Range): number {
    return prefixesOf(range, this.ring.vnodes)[0];
  }

  private send(step: Step, peer: string, message: Sent): void {
    this.budget.bytes -= sizeOf(message);
    step.effects.push(toPeer(peer, message));
  }

  // ---- down the trees ----

  private compare(step: Step, { peer, message }: Compare): void {
    const { vnode, level, index } = message;
    if (!this.isCompared(vnode, peer)) return;
    this.walked.set(vnode, step.now.monoMs);
    const range = { vnode, level, index };
    if (message.kind === 'treeNodes') {
      this.compareNodes(step, peer, range, message);
    } else if (!message.full || message.rows.length > 0) {
      const theirs = new Map(message.rows.map(({ offset, ...listed }) => [offset, listed]));
      this.add({
        kind: 'reconcile',
        peer,
        range,
        theirs,
        full: message.full,
        from: this.firstOf(range),
        sinceMs: step.now.monoMs,
      });
    }
  }

  private compareRoots(step: Step, round: Round): void {
    const { peer, roots } = round;
    // What it lacked then may be just what the round has waited behind.
    const isStale = step.now.monoMs - round.sinceMs > STALE_MS;
    for (const [i, { vnode, hash }] of roots.entries()) {
      if (this.budget.isSpent && i > 0) {
        this.add({ ...round, roots: roots.slice(i) });
        return;
      }
      this.budget.rows--;
      if (!this.isCompared(vnode, peer) || this.mustWait(vnode, `from ${peer}`, step.now.monoMs)) continue;
      const ours = this.trees.hash(wholeVnode(vnode));
      if (hash === wholeHash(ours)) continue;
      this.walked.set(vnode, step.now.monoMs);
      this.describe(step, peer, wholeVnode(vnode), ours, hash === NOTHING_WHOLE && !isStale);
    }
  }

  private compareNodes(step: Step, peer: string, range: Range, { hashes, full }: TreeNodes): void {
    this.childrenOf(range).forEach((ours, child) => {
      const theirs = hashes[child] ?? NOTHING_SHORT;
      if (theirs === shortHash(ours)) return;
      if (!full) this.describe(step, peer, childOf(range, child), ours, theirs === NOTHING_SHORT);
      else if (theirs !== NOTHING_SHORT) this.inquire(step, peer, childOf(range, child), ours);
    });
  }

  /** Has a pod whose disk is full list what it has in a range, or tell it when there is nothing here. */
  private inquire(step: Step, peer: string, range: Range, ours: Words128): void {
    if (isNothing(ours) || range.level === LEVEL_MAX) this.sendRows(step, peer, range, []);
    else this.sendNodes(step, peer, range);
  }

  private sendNodes(step: Step, peer: string, range: Range): void {
    const hashes = this.childrenOf(range).map(shortHash);
    this.send(step, peer, { kind: 'treeNodes', ...range, full: this.store.readOnly, hashes });
  }

  private sendRows(step: Step, peer: string, range: Range, rows: MessageOf<'treeRows'>['rows']): void {
    this.send(step, peer, { kind: 'treeRows', ...range, full: this.store.readOnly, rows });
  }

  /** Says what is in a range that the other has otherwise: its rows if they are few, else the hashes of its parts. */
  private describe(step: Step, peer: string, range: Range, ours: Words128, isEmptyThere: boolean): void {
    if (isNothing(ours)) {
      if (!this.store.readOnly) this.sendRows(step, peer, range, []);
      return;
    }
    if (isEmptyThere || range.level === LEVEL_MAX) {
      this.add({
        kind: 'reconcile',
        peer,
        range,
        theirs: new Map(),
        full: false,
        from: this.firstOf(range),
        sinceMs: step.now.monoMs,
      });
      return;
    }
    const rows = this.fewRowsIn(range);
    if (rows === undefined) {
      this.sendNodes(step, peer, range);
      return;
    }
    const first = this.firstOf(range);
    const listed = placesIn(rows).map((place) => ({
      offset: place.prefix - first,
      hash: shortHash(place.hash),
      dots: dotsIn(place),
    }));
    this.sendRows(step, peer, range, listed);
  }

  /** All that can be listed by their hashes; undefined when they are more, or larger than what the tree says of its parts. */
  private fewRowsIn(range: Range): readonly Entry[] | undefined {
    // Sixteen leaves with rows have about fifty: it would be no use to read them and see.
    if (this.trees.rowsAtLeast(range) >= FANOUT) return undefined;
    const bytes = range.level < TREE_DEPTH ? STATE_PART_BYTES_MAX : Number.POSITIVE_INFINITY;
    const limits = { entries: ROWS_LISTED_MAX + 1, bytes };
    const { entries, isAll } = rowsIn(this.store, range, this.ring.vnodes, limits);
    this.budget.read(entries);
    return isAll ? entries : undefined;
  }

  /** The hashes of a range's parts: from the tree, or below its leaves from the rows. */
  private childrenOf(range: Range): readonly Words128[] {
    const level = range.level + 1;
    const children = Array.from({ length: FANOUT }, (_, child) => childOf(range, child));
    if (level <= TREE_DEPTH) return children.map((child) => this.trees.hash(child));
    const sums: Words128[] = children.map(() => NOTHING);
    const limits = { entries: ROWS_SUMMED_MAX, bytes: Number.POSITIVE_INFINITY };
    const { entries } = rowsIn(this.store, range, this.ring.vnodes, limits);
    this.budget.read(entries);
    for (const entry of entries) {
      const child = rangeOf(entry.at.prefix, level, this.ring.vnodes).index % FANOUT;
      sums[child] = xor(sums[child] ?? NOTHING, hashOf(entry));
    }
    return sums;
  }

  // ---- rows ----

  /** A damaged row is in the tree and cannot be sent: left to the scrub, it would draw the same walk in every round, in place of others. */
  private read(step: Step, entries: readonly Entry[]): void {
    this.budget.read(entries);
    for (const { kind, at } of entries) if (kind === 'corrupt') this.damaged(at.prefix, step.now.monoMs);
  }

  /** Sends what the other has not, or has otherwise, and at the end asks for what only it has. */
  private reconcile(step: Step, task: Reconcile): void {
    const { peer, range, theirs } = task;
    if (!this.isCompared(range.vnode, peer)) return;
    this.walked.set(range.vnode, step.now.monoMs);
    const [first, end] = prefixesOf(range, this.ring.vnodes);
    const isStale = !task.full && task.from === first && step.now.monoMs - task.sinceMs > STALE_MS;
    if (isStale && range.level <= TREE_DEPTH) {
      // Another owner may have sent all of it since.
      this.describe(step, peer, range, this.trees.hash(range), false);
      return;
    }
    const entries = Math.max(1, Math.min(Math.floor(this.budget.rows), ROWS_PER_TASK));
    const stretch = stretchOf(this.store, task.from, end, { entries, bytes: STATE_PART_BYTES_MAX });
    for (const place of stretch.places) this.read(step, place.entries);
    const from = this.sendDiffering(step, task, stretch);
    if (from < end) {
      this.add({ ...task, from });
    } else if (theirs.size > 0) {
      const prefixes = [...theirs.keys()].map((offset) => first + offset);
      this.send(step, peer, { kind: 'rowsRequest', id: 0, prefixes });
    }
  }

  /** Until about a frame is full. The place that comes next. */
  private sendDiffering(step: Step, { peer, range, theirs, full }: Reconcile, stretch: Stretch): number {
    const first = this.firstOf(range);
    const missing: StatePartSent[] = [];
    const other: StatePartSent[] = [];
    let bytes = 0;
    let { reached } = stretch;
    for (const { prefix, hash, entries } of stretch.places) {
      if (bytes > STATE_PART_BYTES_MAX) {
        reached = prefix;
        break;
      }
      // What is damaged here is missing here: it stays among theirs, and is asked for.
      if (isNothing(hash)) continue;
      const has = theirs.get(prefix - first);
      if (full) {
        const isKnown = has?.hash === shortHash(hash) || has?.hash === this.covered.get(prefix);
        if (isKnown) theirs.delete(prefix - first);
        continue;
      }
      // They know more, by the look of it: it stays among theirs.
      if (has !== undefined && has.hash !== shortHash(hash) && has.dots > dotsIn({ prefix, hash, entries }))
        continue;
      theirs.delete(prefix - first);
      if (has?.hash === shortHash(hash)) continue;
      const parts = partsOfEntries(entries);
      (has === undefined ? missing : other).push(...parts);
      for (const part of parts) bytes += partBytes(part);
    }
    this.tell(step, peer, missing, false);
    this.tell(step, peer, other, true);
    return reached;
  }

  private tell(step: Step, peer: string, entries: readonly StatePartSent[], more: boolean): void {
    if (entries.length === 0) return;
    const told = { answers: 0, page: 0, pages: 1, more: more && !this.store.readOnly };
    for (const each of inFrames(entries))
      this.send(step, peer, { kind: 'rowsResponse', ...told, entries: each });
  }

  private give(step: Step, task: Give): void {
    const { peer, id } = task;
    const entries: StatePartSent[] = [];
    let bytes = 0;
    let done = 0;
    for (const prefix of task.prefixes.slice(0, PLACES_PER_TASK)) {
      if (bytes > STATE_PART_BYTES_MAX) break;
      const rows = rowsAt(this.store, prefix);
      this.budget.rows--;
      this.read(step, rows);
      const parts = partsOfEntries(rows);
      entries.push(...parts);
      for (const part of parts) bytes += partBytes(part);
      done++;
    }
    const later = task.prefixes.slice(done);
    if (id === 0) {
      this.tell(step, peer, entries, task.more);
    } else {
      const frames = inFrames(entries);
      frames.forEach((each, page) => {
        const of = { answers: id, page, pages: frames.length, more: false };
        this.send(step, peer, { kind: 'rowsResponse', ...of, entries: each });
      });
    }
    if (later.length > 0) this.add({ ...task, prefixes: later });
  }
}

/** Is told the place of a row that has failed its checksum. */
type Damaged = (prefix: number, nowMs: number) => void;

/** Who begins it. Both ends may make it wait, and each lets it pass by itself. */
type RoundOf = `${'to' | 'from'} ${string}`;

export type TreeMessage = MessageOf<'treeRoots'> | Compare['message'];

type Sent = TreeMessage | MessageOf<'rowsRequest'> | MessageOf<'rowsResponse'>;

/** About: what is not states has a few bytes an item. */
function sizeOf(message: Sent): number {
  switch (message.kind) {
    case 'treeRoots':
      return 20 * message.roots.length;
    case 'treeNodes':
      return 20 + 8 * message.hashes.length;
    case 'treeRows':
      return 20 + 15 * message.rows.length;
    case 'rowsRequest':
      return 20 + 8 * message.prefixes.length;
    case 'rowsResponse':
      return message.entries.reduce((sum, entry) => sum + partBytes(entry) + 24, 20);
    default:
      return unreachable(message);
  }
}

/** A walk that was not heard of for so long has ended. */
const SILENCE_MS = 3_000;
/** What a peer was said to have so long ago it may have otherwise by now. */
const STALE_MS = 1_000;
/** Some megabytes. Of more than these the others are told again in each round. */
const COVERED_MAX = 65_536;
const ROWS_PER_TASK = 128;
const PLACES_PER_TASK = 64;
/** Rows under one leaf; it takes a pod of billions to have so many. */
const ROWS_SUMMED_MAX = 100_000;
