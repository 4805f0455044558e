import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import { FANOUT, isRange, LEVEL_MAX, prefixesOf, rangeOf } from '@circlet/shared/merkle/range.ts';
import type { Message, MessageOf } from '@circlet/shared/protocol/message.ts';
import { isPage } from '@circlet/shared/protocol/state-part.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { after, log, toPeer, type Step } from '../effects.ts';
import type { Pruner } from '../reaping/pruner.ts';
import type { Replicas } from '../replica/replicas.ts';
import { RING_END, type Store } from '../store/store.ts';
import { Budget, STEP_MS } from '../transfer/budget.ts';
import { rowsAt } from '../transfer/positions.ts';
import { type Asked, Repairs } from '../scrub/repairs.ts';
import { isSuspect, Scrub } from '../scrub/scrub.ts';
import { Trees } from './trees.ts';
import { type TreeMessage, Walk } from './merkle-exchange.ts';

export type AntiEntropyMessage = TreeMessage | MessageOf<'rowsRequest'> | MessageOf<'rowsResponse'>;

const KINDS: readonly Message['kind'][] = [
  'treeRoots',
  'treeNodes',
  'treeRows',
  'rowsRequest',
  'rowsResponse',
];

export function isAntiEntropyMessage(message: Message): message is AntiEntropyMessage {
  return KINDS.includes(message.kind);
}

/** What background repair may cost. */
export interface RepairOptions {
  /** How often one of the other owners is told what we have, milliseconds. */
  readonly everyMs: number;
  /** What may be sent to repair others, bytes a second. */
  readonly bytesPerSecond: number;
  /** Rows that are read again to verify them, a second. */
  readonly scrubRowsPerSecond: number;
  /** How far apart reap rounds are at least, milliseconds; undefined: this node calls for none. */
  readonly reapEveryMs?: number | undefined;
}

export interface AntiEntropyOptions {
  readonly name: string;
  readonly store: Store;
  /** Undefined: nothing is begun here, and others are still answered. */
  readonly repair: RepairOptions | undefined;
}

/** What there is of it in one topology. */
interface Parts {
  readonly ring: Ring;
  readonly trees: Trees;
  readonly scrub: Scrub;
  readonly walk: Walk;
}

/**
 * Makes the owners of a vnode equal, whatever they missed: every few seconds one of the others is told the hashes of what both
 * own, and a walk down the trees finds the rows that differ. What is sent is a state to merge, as everywhere. Beside it, rows
 * that went bad are looked for and repaired. All of it is done in small steps, within a {@link Budget}.
 */
export class AntiEntropy {
  /** Rows since the process began: compared one by one, and those that had something new. */
  readonly figures = { compared: 0, repaired: 0 };
  private readonly options: AntiEntropyOptions;
  private readonly replicas: Replicas;
  private readonly folds: Pruner;
  private readonly budget: Budget;
  private readonly repairs: Repairs;
  private parts: Parts | undefined;
  private isStepDue = false;
  /** The last part of a step was work on a difference, not on the trees. */
  private hasWorked = false;
  /** Of the time between two rounds: nodes that start together do not go on together. */
  private readonly firstRoundAt: number;
  private nextRoundMs: number | undefined;
  /** When it was last the turn of each of the others. */
  private readonly toldMs = new Map<string, number>();

  /** `random` is in [0, 1). */
  constructor(options: AntiEntropyOptions, replicas: Replicas, folds: Pruner, random: () => number) {
    this.options = options;
    this.replicas = replicas;
    this.folds = folds;
    this.budget = new Budget(options.repair?.bytesPerSecond ?? ANSWERS_BYTES_PER_SECOND);
    this.repairs = new Repairs(Math.floor(random() * 2 ** 40));
    this.firstRoundAt = random();
  }

  /** The trees, for whoever writes rows. */
  adopt(ring: Ring): Trees {
    const { name, store } = this.options;
    // Another cluster of our name can have other vnodes.
    const before = this.parts?.ring.vnodes === ring.vnodes ? this.parts : undefined;
    const trees = before?.trees ?? new Trees(store, ring.vnodes);
    const scrub = before?.scrub ?? new Scrub(store, trees, ring.vnodes);
    this.repairs.askAnew();
    const walk = new Walk(name, store, this.budget, ring, trees, (prefix, nowMs) =>
      this.found(prefix, nowMs),
    );
    this.parts = { ring, trees, scrub, walk };
    return trees;
  }

  /** Whether every row is counted. */
  get isWhole(): boolean {
    return this.parts?.trees.isComplete === true;
  }

  /** Rows went bad here that are still to come from whoever had the slot, and is about to drop them. */
  get lacksRows(): boolean {
    const { repair, name } = this.options;
    const ring = this.parts?.ring;
    if (repair === undefined || ring?.topology.move?.phase !== 'switching') return false;
    return this.repairs.areMissing((prefix) => {
      const { vnode } = rangeOf(prefix, 0, ring.vnodes);
      return ring.isOwner(vnode, name) ? ring.transitionReplicas(vnode)[ring.slotOf(vnode, name)] : undefined;
    });
  }

  /** Rows with something that a reap round would take away, as far as the scrub has seen. */
  get dead(): number {
    return this.parts?.scrub.dead ?? 0;
  }

  /** The process is about to stop, and this turn is its last. */
  save(): void {
    if (!this.options.store.readOnly) this.parts?.trees.save();
  }

  /** A row was met that is damaged, or in the place of one that was. */
  found(prefix: number, nowMs: number): void {
    this.repairs.found(prefix, nowMs);
  }

  /** Something was written in the place of a damaged row. */
  replaced(prefix: number): void {
    this.repairs.replaced(prefix);
  }

  /** The bus found nobody who listens under this name. */
  unreachable(peer: string): void {
    this.parts?.walk.drop(peer);
  }

  /** Once a second, in a pod that is ready. */
  tick(step: Step, isAlive: (name: string) => boolean): void {
    const { parts } = this;
    const { repair } = this.options;
    if (parts === undefined) return;
    if (repair === undefined) {
      // Others compare themselves and take part in reap rounds: what these leave has to be folded, or nobody is told a row.
      this.wake(step, parts);
      return;
    }
    const { monoMs } = step.now;
    this.nextRoundMs ??= monoMs + repair.everyMs * this.firstRoundAt;
    if (monoMs >= this.nextRoundMs) {
      // After a standstill there is one round, not all that were missed.
      this.nextRoundMs = Math.max(this.nextRoundMs + repair.everyMs, monoMs);
      this.beginRound(step, parts, isAlive);
    }
    this.scrub(step, parts, repair);
    this.askForRepairs(step, parts);
    this.wake(step, parts);
  }

  /** The time of a step that was asked for has come. */
  step(step: Step, dueMs: number): void {
    this.isStepDue = false;
    const { budget, parts } = this;
    if (parts === undefined) return;
    budget.begin(step.now.monoMs, dueMs);
    while (!budget.isSpent && this.isBusy(parts)) {
      // By turns: what is counted already can be repaired while the rest is.
      const builds = !parts.trees.isComplete && (this.hasWorked || !parts.walk.isBusy);
      if (builds) this.build(step, parts);
      else if (this.folds.isRunning)
        budget.read(this.folds.runSlice(BUILD_ROWS, (at) => this.replicas.pruneIfDue(at)));
      else parts.walk.work(step);
      this.hasWorked = !builds;
    }
    this.wake(step, parts);
  }

  /** From a member of the topology. Throws {@link DecodeError} before anything is changed. */
  receive(step: Step, peer: string, message: AntiEntropyMessage): void {
    const { parts } = this;
    if (parts === undefined) return;
    check(message, parts.ring.vnodes);
    // Its trees have what others have forgotten already: what they compare would come back.
    if (!this.folds.isDone && isAboutTrees(message)) return;
    // So would rows, and whoever lacks some asks again.
    if (this.folds.isRunning && message.kind === 'rowsRequest') return;
    if (message.kind === 'rowsResponse') {
      this.take(step, peer, parts, message);
    } else {
      const { walk } = parts;
      if (message.kind === 'treeRows') this.figures.compared += message.rows.length;
      if (message.kind === 'rowsRequest')
        walk.add({ kind: 'give', peer, id: message.id, prefixes: message.prefixes, more: message.id === 0 });
      else if (message.kind === 'treeRoots')
        walk.add({ kind: 'round', peer, roots: message.roots, sinceMs: step.now.monoMs });
      else walk.add({ kind: 'compare', peer, message });
    }
    this.wake(step, parts);
  }

  private beginRound(step: Step, { ring, walk }: Parts, isAlive: (name: string) => boolean): void {
    const { name, store } = this.options;
    if (!this.folds.isDone || store.readOnly) return;
    const { monoMs } = step.now;
    const peers = ring.topology.members.map((member) => member.name);
    const others = peers.filter((peer) => peer !== name && isAlive(peer) && walk.isWith(peer));
    const sinceMs = (peer: string) => this.toldMs.get(peer) ?? 0;
    // Whoever was away comes first: it may have missed the most.
    const [peer] = others.toSorted((a, b) => sinceMs(a) - sinceMs(b));
    if (peer === undefined) return;
    // Its turn it was, also when all is being compared already: two that fill a third would both send everything.
    this.toldMs.set(peer, monoMs);
    const roots = walk.rootsFor(peer, monoMs);
    if (roots !== undefined) step.effects.push(toPeer(peer, roots));
  }

  private wake(step: Step, parts: Parts): void {
    if (this.isStepDue || !this.isBusy(parts)) return;
    this.isStepDue = true;
    step.effects.push(after(STEP_MS, { kind: 'repair', dueMs: step.now.monoMs + STEP_MS }));
  }

  private isBusy({ trees, walk }: Parts): boolean {
    return walk.isBusy || !trees.isComplete || this.folds.isRunning;
  }

  private build(step: Step, { trees }: Parts): void {
    const entries = trees.build(BUILD_ROWS);
    this.budget.read(entries);
    for (const entry of entries) if (isSuspect(entry)) this.found(entry.at.prefix, step.now.monoMs);
    if (trees.isComplete)
      step.effects.push(log('info', 'trees_built', { rows: this.options.store.count('rows') }));
  }

  /** Merges what another owner has. */
  private take(step: Step, from: string, { walk }: Parts, message: MessageOf<'rowsResponse'>): void {
    if (this.options.store.readOnly) return;
    const taken = this.replicas.mergeFromPeer(step, from, message.entries);
    if (taken === undefined) return;
    for (const { prefix, isNew } of taken) walk.heard(prefix, step.now.monoMs, isNew);
    for (const { entry, prefix, isNew } of taken)
      if (!isNew && entry.parts === 1) walk.covers(prefix, entry.digest);
    const repaired = taken.filter(({ isNew }) => isNew).length;
    this.figures.repaired += repaired;
    if (repaired > 0) step.effects.push(log('debug', 'rows_repaired', { rows: repaired, from }));
    const isBeyond = ({ entry, digest }: (typeof taken)[number]) =>
      entry.part === entry.parts - 1 && digest !== entry.digest;
    const beyond = message.more ? taken.filter(isBeyond).map(({ prefix }) => prefix) : [];
    if (beyond.length > 0) walk.add({ kind: 'give', peer: from, id: 0, prefixes: beyond, more: false });
    if (message.answers !== 0 && taken.length === message.entries.length) this.answered(step, from, message);
  }

  // ---- rows that went bad ----

  private scrub(step: Step, { scrub }: Parts, { scrubRowsPerSecond }: RepairOptions): void {
    const { monoMs } = step.now;
    const { suspects, vanished, unnamed } = scrub.step(scrubRowsPerSecond, step.now);
    for (const prefix of suspects) this.found(prefix, monoMs);
    if (vanished > 0) step.effects.push(log('alarm', 'rows_vanished', { leaves: vanished }));
    if (unnamed.length === 0 || this.options.store.readOnly) return;
    step.effects.push(log('alarm', 'names_damaged', { names: unnamed.length }));
    for (const at of unnamed) this.options.store.reindex(at);
  }

  private askForRepairs(step: Step, { ring }: Parts): void {
    if (this.options.store.readOnly) return;
    const { name } = this.options;
    const othersOf = (prefix: number) => {
      const { vnode } = rangeOf(prefix, 0, ring.vnodes);
      if (ring.slotOf(vnode, name) < 0) return undefined;
      // Also those whom a slot moves to or from: they may have the only copy that is left.
      return ring.writeReplicas(vnode).filter((keeper) => keeper !== name);
    };
    for (const { prefix, id, others } of this.repairs.due(step.now.monoMs, othersOf)) {
      for (const other of others)
        step.effects.push(toPeer(other, { kind: 'rowsRequest', id, prefixes: [prefix] }));
      if (others.length === 0) this.heal(step, this.repairs.ended(id));
    }
  }

  private answered(step: Step, from: string, message: MessageOf<'rowsResponse'>): void {
    if (this.repairs.told(from, message)) this.heal(step, this.repairs.ended(message.answers));
  }

  /** Everybody has told what he has of it, if there is anybody. */
  private heal(step: Step, asked: Asked | undefined): void {
    if (asked === undefined) return;
    const { prefix, askedMs } = asked;
    const rows = rowsAt(this.options.store, prefix);
    const isLost = rows.some(({ kind }) => kind === 'corrupt');
    const lostMs = isLost ? this.repairs.lostSince(prefix, step.now.monoMs) : step.now.monoMs;
    const waitsFrom = this.replicas.completeRepair(step, rows, askedMs, lostMs);
    if (waitsFrom !== undefined) this.repairs.waits(prefix, waitsFrom);
    else this.repairs.done(prefix);
  }
}

function isAboutTrees(message: AntiEntropyMessage): message is TreeMessage {
  return message.kind !== 'rowsRequest' && message.kind !== 'rowsResponse';
}

/** What the schema cannot say. */
function check(message: AntiEntropyMessage, vnodes: number): void {
  if (message.kind === 'rowsResponse') {
    if (!isPage(message)) throw new DecodeError('not a page of an answer');
  } else if (message.kind === 'rowsRequest') {
    if (message.prefixes.some((prefix) => prefix >= RING_END))
      throw new DecodeError('a place outside the ring');
    if (message.id !== 0 && message.prefixes.length !== 1) throw new DecodeError('one place at a time');
  } else if (message.kind === 'treeRoots') {
    if (message.roots.some(({ vnode }) => vnode >= vnodes)) throw new DecodeError('a vnode outside the ring');
    if (new Set(message.roots.map(({ vnode }) => vnode)).size < message.roots.length)
      throw new DecodeError('a vnode twice');
  } else if (!isRange(message, vnodes)) {
    throw new DecodeError('a range outside the ring');
  } else if (
    message.kind === 'treeNodes' &&
    (message.level === LEVEL_MAX || message.hashes.length !== FANOUT)
  ) {
    throw new DecodeError('not the parts of a range');
  } else if (message.kind === 'treeRows') {
    const [first, end] = prefixesOf(message, vnodes);
    if (message.rows.some(({ offset }) => offset >= end - first))
      throw new DecodeError('a place outside the range');
  }
}

const ANSWERS_BYTES_PER_SECOND = 1024 * 1024;
const BUILD_ROWS = 128;
