import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import { FANOUT, isRange, LEVEL_MAX, prefixesOf } from '@circlet/shared/merkle/range.ts';
import { addressOf, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { isPage, type WireStatePart } from '@circlet/shared/protocol/state-part.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { log, send, toPeer, type Cycle } from '../effects.ts';
import type { Pruner } from '../reaping/pruner.ts';
import type { MergedEntry, Replicas } from '../replica/replicas.ts';
import { RING_END, type ScanResult, type Store } from '../store/store.ts';
import { MergeQueue } from '../background/inbox.ts';
import type { SliceSize } from '../background/job.ts';
import type { RateLimits, Runner } from '../background/runner.ts';
import { CatchUp } from './catch-up.ts';
import { byOtherOwner } from './other-owners.ts';
import { PushCredits, windowAmong } from './push-credits.ts';
import { RoundPauses } from './round-pauses.ts';
import type { Trees } from './trees.ts';
import { type TreeMessage, MerkleExchange } from './merkle-exchange.ts';

export type AntiEntropyMessage =
  | TreeMessage
  | MessageOf<'rowsRequest'>
  | MessageOf<'rowsResponse'>
  | MessageOf<'pushRequest'>
  | MessageOf<'pushGrant'>;

/** Limits on background repair. */
export interface RepairOptions {
  /** Interval between rounds. Each round sends Merkle roots to one other owner. */
  readonly everyMs: number;
  /** Bandwidth for repairing other owners. */
  readonly bytesPerSecond: number;
  /** Bandwidth for refills and moves, which may be infinite. By default they have as much again. */
  readonly refillBytesPerSecond?: number | undefined;
  /** Rate at which the scrub verifies stored rows. */
  readonly scrubRowsPerSecond: number;
  /** Minimum interval between reap rounds. If undefined, this node starts none. */
  readonly reapEveryMs?: number | undefined;
}

export function rateLimitsOf(repair: RepairOptions | undefined): RateLimits {
  return {
    repair: repair?.bytesPerSecond ?? RESPONSE_BYTES_PER_SECOND,
    transfer: repair?.refillBytesPerSecond ?? repair?.bytesPerSecond ?? Number.POSITIVE_INFINITY,
  };
}

export interface AntiEntropyOptions {
  readonly name: string;
  readonly store: Store;
  /** If undefined, this node starts no repair but still responds to its peers. */
  readonly repair: RepairOptions | undefined;
}

/** Learns what an exchange comes across, but does not deal with. */
export interface ExchangeObserver {
  onCorruptRow(prefix: number, nowMs: number): void;
  /** A page of the response to a numbered `rowsRequest` has been merged whole. */
  onRequestedRows(cycle: Cycle, from: string, page: MessageOf<'rowsResponse'>): void;
}

/** The state that belongs to one topology. */
interface TopologyState {
  readonly ring: Ring;
  readonly trees: Trees;
  readonly exchange: MerkleExchange;
  /** The pushed rows that wait to be merged. */
  readonly inbox: MergeQueue;
  /** The digests of the missed rows that only one owner has pushed so far. */
  readonly firstCopies: Set<string>;
  /** The peers whose pushed rows may have been dropped since their last grant. */
  readonly droppedFrom: Set<string>;
}

/**
 * Makes the owners of a vnode converge, whatever writes they missed.
 *
 * Every few seconds this node sends the Merkle roots of the shared vnodes to one peer, and a
 * {@link MerkleExchange} descends the trees to the rows that differ. Those rows are sent as states and
 * merged, as far as the receiver has granted ({@link PushCredits}). The {@link Runner} decides when the exchange
 * reads, and how much.
 *
 * In a large store that search reads thousands of rows to find one. So {@link CatchUp} pushes the rows that a peer
 * has missed in an absence, on the same credit.
 */
export class AntiEntropy {
  /** Rows compared individually since boot, and rows that gained something from a peer. */
  readonly stats = { compared: 0, repaired: 0 };
  readonly catchUp: CatchUp;
  private readonly pauses = new RoundPauses();
  private readonly options: AntiEntropyOptions;
  private readonly replicas: Replicas;
  private readonly pruner: Pruner;
  private readonly runner: Runner;
  private readonly credits = new PushCredits();
  private readonly observer: ExchangeObserver;
  private state: TopologyState | undefined;
  /** A random fraction of the round interval, so that nodes that start together do not stay in step. */
  private readonly firstRoundFraction: number;
  private nextRoundMs: number | undefined;
  /** When this node last started a round with each peer. */
  private readonly lastRoundMs = new Map<string, number>();

  /** `random` returns numbers in [0, 1). */
  constructor(
    options: AntiEntropyOptions,
    replicas: Replicas,
    pruner: Pruner,
    runner: Runner,
    observer: ExchangeObserver,
    random: () => number,
  ) {
    this.options = options;
    this.replicas = replicas;
    this.pruner = pruner;
    this.runner = runner;
    this.observer = observer;
    this.catchUp = new CatchUp(options.name, options.store, replicas, pruner, runner, this.credits);
    this.firstRoundFraction = random();
  }

  adopt(ring: Ring, trees: Trees): void {
    const { name, store } = this.options;
    const exchange = new MerkleExchange(
      name,
      store,
      this.credits,
      ring,
      trees,
      this.pruner,
      (prefix, nowMs) => this.observer.onCorruptRow(prefix, nowMs),
    );
    this.state = {
      ring,
      trees,
      exchange,
      inbox: new MergeQueue(this.runner, 'repair_merge'),
      firstCopies: new Set(),
      droppedFrom: new Set(),
    };
    if (this.options.repair !== undefined) this.catchUp.adopt(ring);
  }

  get buildProgress(): number | undefined {
    return this.state?.trees.progress;
  }

  /** Whether the trees cover every row. */
  get areTreesBuilt(): boolean {
    return this.state?.trees.isComplete === true;
  }

  /** Records that this node has changed its connection to the bus, which loses the rows in flight. */
  onFramesLost(): void {
    for (const { name } of this.state?.ring.topology.members ?? []) this.state?.droppedFrom.add(name);
    this.catchUp.onFramesLost();
  }

  /** Drops the pending work for a peer that has no subscriber on the bus. */
  onUnreachable(peer: string): void {
    this.state?.exchange.drop(peer);
  }

  /** Records how many hints or missed writes a peer has left to deliver. A full disk takes none of them. */
  onBacklog({ now }: Cycle, rows: number): void {
    if (this.options.store.hasRoomFor('copies')) this.pauses.onBacklog(rows, now.monoMs);
  }

  /** Runs once a second while the node is ready. */
  tick(cycle: Cycle, isAlive: (name: string) => boolean): void {
    const { state } = this;
    const { repair } = this.options;
    if (state === undefined) return;
    state.exchange.tick(cycle);
    if (repair === undefined) {
      // This node still responds to its peers.
      this.scheduleSlice(cycle, state);
      return;
    }
    this.catchUp.tick(cycle, state.ring, isAlive);
    const { monoMs } = cycle.now;
    this.nextRoundMs ??= monoMs + repair.everyMs * this.firstRoundFraction;
    if (monoMs >= this.nextRoundMs) {
      // After a pause, run one round rather than every missed one.
      this.nextRoundMs = Math.max(this.nextRoundMs + repair.everyMs, monoMs);
      this.beginRound(cycle, state, isAlive);
    }
    this.scheduleSlice(cycle, state);
  }

  /** Handles a message from a member. Throws {@link DecodeError} before changing anything. */
  receive(cycle: Cycle, from: FrameHeader, message: AntiEntropyMessage): void {
    const { state } = this;
    if (state === undefined) return;
    const peer = from.name;
    validate(message, state.ring.vnodes);
    this.credits.onMessage(peer, from.boot);
    if (message.kind === 'rowsRequest' && message.areShed)
      return this.catchUp.onShedByPeer(peer, message.prefixes);
    if (message.kind === 'treeRoots' && this.isPaused(cycle, 'from', peer)) return;
    const isPush =
      message.kind === 'pushRequest' || (message.kind === 'rowsResponse' && message.requestId === 0);
    // The sender tries again, as after a lost frame.
    if (isPush && state.inbox.isFull) return;
    if (message.kind === 'rowsResponse' && !isPush) {
      this.mergeRows(cycle, peer, state, message);
    } else if (message.kind === 'rowsResponse') {
      const isCatchUp = this.pauses.isBehind(cycle.now.monoMs);
      const needed = isCatchUp ? withoutSecondCopies(message.entries, state.firstCopies) : message.entries;
      state.inbox.add(cycle, needed, (later, entries) => {
        this.mergeRows(later, peer, state, { ...message, entries });
        this.scheduleSlice(later, state);
      });
    } else if (message.kind === 'pushRequest') {
      this.onBacklog(cycle, message.backlog ?? 0);
      // The grant queues behind the rows that were pushed before, so they are committed by the time that it is sent.
      state.inbox.add(cycle, [], (later) => {
        const room = this.options.store.hasRoomFor('copies')
          ? windowAmong(state.ring.topology.members.length)
          : 0;
        const hasDropped =
          state.droppedFrom.delete(peer) || !this.options.store.hasRoomFor('values') || undefined;
        later.effects.push(
          send(addressOf(from), { kind: 'pushGrant', limit: message.pushed + room, hasDropped }),
        );
      });
    } else if (message.kind === 'pushGrant') {
      this.credits.onGrant(peer, message.limit);
      if (message.hasDropped) this.catchUp.onDropped(peer);
      else this.catchUp.onGrant(cycle, peer, message.limit, state.ring.topology.members.length);
      state.exchange.resume(peer);
    } else {
      const { exchange } = state;
      if (message.kind === 'treeRows') this.stats.compared += message.rows.length;
      if (message.kind === 'rowsRequest')
        exchange.add({
          kind: 'send',
          peer,
          id: message.id,
          prefixes: message.prefixes,
          more: message.id === 0,
        });
      else if (message.kind === 'treeRoots')
        exchange.add({ kind: 'round', peer, roots: message.roots, sinceMs: cycle.now.monoMs });
      else exchange.add({ kind: 'compare', peer, message, sinceMs: cycle.now.monoMs });
    }
    this.scheduleSlice(cycle, state);
  }

  /**
   * Pushes the merged rows that now hold more than what arrived, to all other owners. That is common after an absence:
   * a node that has missed an overwrite may record the old value's id, which the others had no need to (rule 1).
   */
  sendBack(merged: readonly MergedEntry[]): void {
    if (this.state === undefined) return;
    const { ring, exchange } = this.state;
    const ahead = merged
      .filter(({ entry, digest }) => entry.part === entry.parts - 1 && digest !== entry.digest)
      .map(({ prefix }) => prefix);
    for (const [peer, prefixes] of byOtherOwner(ring, this.options.name, ahead))
      exchange.add({ kind: 'send', peer, id: 0, prefixes, more: false });
  }

  private beginRound(
    cycle: Cycle,
    { ring, exchange }: TopologyState,
    isAlive: (name: string) => boolean,
  ): void {
    const { name, store } = this.options;
    if (!store.hasRoomFor('copies')) return;
    const { monoMs } = cycle.now;
    const peers = ring.topology.members.map((member) => member.name);
    const others = peers.filter((peer) => peer !== name && isAlive(peer) && exchange.sharesVnodesWith(peer));
    const sinceMs = (peer: string) => this.lastRoundMs.get(peer) ?? 0;
    // The peer that has waited longest goes first, because it may have missed the most.
    const [peer] = others.toSorted((a, b) => sinceMs(a) - sinceMs(b));
    if (peer === undefined) return;
    // Record the round even if no roots are sent. Otherwise two nodes that fill a third would both send
    // everything.
    this.lastRoundMs.set(peer, monoMs);
    if (this.isPaused(cycle, 'to', peer)) return;
    const roots = exchange.rootsFor(peer, monoMs);
    if (roots !== undefined) cycle.effects.push(toPeer(peer, roots));
  }

  private isPaused({ now }: Cycle, direction: 'to' | 'from', peer: string): boolean {
    return this.pauses.skips(`${direction} ${peer}`, this.catchUp.backlogOf(peer), now.monoMs);
  }

  private scheduleSlice(cycle: Cycle, state: TopologyState): void {
    if (!state.exchange.isBusy) return;
    this.runner.repeat(cycle, 'anti_entropy', (later, size) =>
      state.exchange.isBusy ? state.exchange.runSlice(later, size) : undefined,
    );
  }

  /** Adds the next rows to the trees, and returns them. */
  buildTrees(cycle: Cycle, size: SliceSize): ScanResult | undefined {
    if (this.state === undefined) return undefined;
    const found = this.state.trees.build(size.rows, size.bytes);
    if (this.areTreesBuilt)
      cycle.effects.push(log('info', 'trees_built', { rows: this.options.store.count('rows') }));
    return found;
  }

  /** Merges rows from another owner, and sends back those of which this node has more. */
  private mergeRows(
    cycle: Cycle,
    from: string,
    { exchange, firstCopies, droppedFrom }: TopologyState,
    message: MessageOf<'rowsResponse'>,
  ): void {
    const { store } = this.options;
    // The repair of a corrupt row takes the place of that row, and a move may be waiting for it.
    if (message.requestId === 0 ? !store.hasRoomFor('copies') : store.readOnly) {
      if (message.requestId === 0) droppedFrom.add(from);
      firstCopies.clear();
      return;
    }
    const merged = this.replicas.mergeFromPeer(cycle, from, message.entries);
    if (merged === undefined) return;
    for (const { prefix, isNew } of merged) exchange.onRow(prefix, cycle.now.monoMs, isNew);
    for (const { entry, prefix, isNew } of merged)
      if (!isNew && entry.parts === 1) exchange.markCovered(prefix, entry.digest);
    const repaired = merged.filter(({ isNew }) => isNew).length;
    this.stats.repaired += repaired;
    if (repaired > 0) cycle.effects.push(log('debug', 'rows_repaired', { rows: repaired, from }));
    if (message.more) this.sendBack(merged);
    if (message.requestId !== 0 && merged.length === message.entries.length)
      this.observer.onRequestedRows(cycle, from, message);
  }
}

/** Every other owner pushes a missed row, and merging both copies would double the time to catch up. */
function withoutSecondCopies(
  entries: readonly WireStatePart[],
  firstCopies: Set<string>,
): readonly WireStatePart[] {
  if (firstCopies.size > FIRST_COPIES_MAX) firstCopies.clear();
  return entries.filter(({ digest, parts }) => {
    if (parts > 1) return true;
    const isSecond = firstCopies.delete(digest);
    if (!isSecond) firstCopies.add(digest);
    return !isSecond;
  });
}

/** Checks the constraints that the wire schema cannot express. */
function validate(message: AntiEntropyMessage, vnodes: number): void {
  if (message.kind === 'pushGrant') return;
  if (message.kind === 'pushRequest') {
    if (message.pushed > PUSHED_MAX) throw new DecodeError('too many bytes pushed');
  } else if (message.kind === 'rowsResponse') {
    if (!isPage(message)) throw new DecodeError('invalid page number');
  } else if (message.kind === 'rowsRequest') {
    if (message.prefixes.some((prefix) => prefix >= RING_END))
      throw new DecodeError('position outside the ring');
    if (message.id !== 0 && message.prefixes.length !== 1)
      throw new DecodeError('a numbered request must name exactly one position');
  } else if (message.kind === 'treeRoots') {
    if (message.roots.some(({ vnode }) => vnode >= vnodes)) throw new DecodeError('vnode outside the ring');
    if (new Set(message.roots.map(({ vnode }) => vnode)).size < message.roots.length)
      throw new DecodeError('duplicate vnode');
  } else if (!isRange(message, vnodes)) {
    throw new DecodeError('range outside the ring');
  } else if (
    message.kind === 'treeNodes' &&
    (message.level === LEVEL_MAX || message.hashes.length !== FANOUT)
  ) {
    throw new DecodeError('hashes do not match the children of a range');
  } else if (message.kind === 'treeRows') {
    const [first, end] = prefixesOf(message, vnodes);
    if (message.rows.some(({ offset }) => offset >= end - first))
      throw new DecodeError('position outside the range');
  }
}

/** About a megabyte, and many windows of small rows. */
const FIRST_COPIES_MAX = 16_384;
const RESPONSE_BYTES_PER_SECOND = 1024 * 1024;
/** Leaves room to add a window without losing precision. */
const PUSHED_MAX = 2 ** 52;
