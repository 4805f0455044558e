import { must } from '@circlet/shared/assert.ts';
import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import { FANOUT, isRange, LEVEL_MAX, prefixesOf, rangeOf } from '@circlet/shared/merkle/range.ts';
import { addressOf, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { isPage } from '@circlet/shared/protocol/state-part.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { log, send, toPeer, type Step } from '../effects.ts';
import type { Pruner } from '../reaping/pruner.ts';
import type { Replicas, RowObserver } from '../replica/replicas.ts';
import { RING_END, type Store, valueBytes } from '../store/store.ts';
import { Inbox } from '../background/inbox.ts';
import type { SliceSize, Work } from '../background/job.ts';
import type { RateLimits, Runner } from '../background/runner.ts';
import { rowsAt } from '../transfer/positions.ts';
import { type RepairRequest, Repairs } from '../scrub/repairs.ts';
import { isSuspect, type OnRow, Scrub } from '../scrub/scrub.ts';
import { Usage } from '../usage/usage.ts';
import { PushCredits, windowAmong } from './push-credits.ts';
import { Trees } from './trees.ts';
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

/** The state that belongs to one topology. */
interface TopologyState {
  readonly ring: Ring;
  readonly trees: Trees;
  /** Kept here because it shares the build of the trees, and relies on the scrub. */
  readonly usage: Usage;
  readonly scrub: Scrub;
  /** An extra pass of the scrub, before a lower N takes effect. */
  readonly verifier: Scrub | undefined;
  readonly exchange: MerkleExchange;
  /** The pushed rows that wait to be merged. */
  readonly inbox: Inbox;
}

/**
 * Makes the owners of a vnode converge, whatever writes they missed.
 *
 * Every few seconds this node sends the Merkle roots of the shared vnodes to one peer, and a
 * {@link MerkleExchange} descends the trees to the rows that differ. Those rows are sent as states and
 * merged, as far as the receiver has granted ({@link PushCredits}). This class also drives the scrub and the
 * repair of corrupt rows. The {@link Runner} decides when they read, and how much.
 */
export class AntiEntropy {
  /** Rows compared individually since boot, and rows that gained something from a peer. */
  readonly stats = { compared: 0, repaired: 0 };
  private readonly options: AntiEntropyOptions;
  private readonly replicas: Replicas;
  private readonly pruner: Pruner;
  private readonly runner: Runner;
  private readonly credits = new PushCredits();
  private readonly repairs: Repairs;
  private state: TopologyState | undefined;
  /** What the scrub may still read in this second. */
  private scrubQuota: SliceSize | undefined;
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
    random: () => number,
  ) {
    this.options = options;
    this.replicas = replicas;
    this.pruner = pruner;
    this.runner = runner;
    this.repairs = new Repairs(Math.floor(random() * 2 ** 40));
    this.firstRoundFraction = random();
  }

  /** Switches to a new topology. Returns the trees, which every row write must update. */
  adopt(ring: Ring, wallMs: number, onScrubbed?: OnRow): Trees {
    const { name, store } = this.options;
    // Another generation of the cluster can have a different number of vnodes.
    const before = this.state?.ring.vnodes === ring.vnodes ? this.state : undefined;
    const trees = before?.trees ?? new Trees(store, ring.vnodes);
    const scrub =
      before?.scrub ??
      new Scrub(
        store,
        trees,
        ring.vnodes,
        (at, state, nowMs) => this.pruner.isPrunable(at, state, nowMs),
        onScrubbed,
      );
    this.repairs.restartRequests();
    const exchange = new MerkleExchange(name, store, this.credits, ring, trees, (prefix, nowMs) =>
      this.onCorruptRow(prefix, nowMs),
    );
    const usage = Usage.adopt(before?.usage, store, trees, ring, wallMs);
    const isKept = ring.topology.owners.some((_, vnode) => ring.outlastsShrinking(vnode, name));
    const mustVerify = isKept && ring.topology.move?.phase === 'filling';
    const verifier = mustVerify ? new Scrub(store, trees, ring.vnodes, () => false) : undefined;
    this.state = {
      ring,
      trees,
      usage,
      scrub,
      verifier,
      exchange,
      inbox: new Inbox(this.runner, 'repair_merge'),
    };
    return trees;
  }

  /** Returns what keeps the trees, the counts and the repairs of this topology in step with every row write. */
  rowObserver(step: Step, onWritten: OnRow): RowObserver {
    const { trees, usage } = must(this.state, 'a topology was adopted');
    return {
      changed: (at, before, after) => {
        trees.changed(at, before, after);
        usage.changed(at, before, after);
        if (after !== undefined) onWritten(at, after);
      },
      replaced: (at) => {
        trees.replaced(at);
        usage.replaced(at, step);
        this.repairs.onReplaced(at.prefix);
      },
      suspect: (at, { monoMs }) => this.onCorruptRow(at.prefix, monoMs),
    };
  }

  get buildProgress(): number | undefined {
    return this.state?.trees.progress;
  }

  /** The counts of live keys, which every row write must update too. Undefined without a topology. */
  get usage(): Usage | undefined {
    return this.state?.usage;
  }

  /** Whether the trees cover every row. */
  get areTreesBuilt(): boolean {
    return this.state?.trees.isComplete === true;
  }

  /**
   * Whether a corrupt row must still be fetched from its slot's previous owner, which drops it when the move
   * ends.
   */
  get needsPreviousOwner(): boolean {
    const { repair, name } = this.options;
    const ring = this.state?.ring;
    if (repair === undefined || ring?.topology.move?.phase !== 'switching') return false;
    return this.repairs.awaitsPreviousOwner((prefix) =>
      ring.previousOwners(rangeOf(prefix, 0, ring.vnodes).vnode, name),
    );
  }

  get vnodesToVerify(): number {
    return this.state?.verifier === undefined ? 0 : this.state.ring.vnodes;
  }

  get unverifiedVnodes(): number {
    return this.state?.verifier?.unverifiedVnodes ?? 0;
  }

  /**
   * Reads the next rows before other owners drop their copies (rule 38). A fetch compares Merkle trees, in which a row
   * that has silently gone bad still looks intact.
   */
  verify(step: Step, size: SliceSize): Work | undefined {
    const { state } = this;
    if (state?.verifier === undefined || this.unverifiedVnodes === 0) return undefined;
    return this.scrub(step, state, state.verifier, size);
  }

  /** The number of rows with something to reap, as far as the scrub has seen. */
  get reapableRows(): number {
    return this.state?.scrub.reapableRows ?? 0;
  }

  /** Saves the trees and the counts. Call it in the last commit before a clean stop. */
  save(): void {
    if (!this.options.store.readOnly) this.state?.trees.save();
    this.state?.usage.save();
  }

  /** Schedules the repair of a row that is corrupt, or that replaced a corrupt row. */
  onCorruptRow(prefix: number, nowMs: number): void {
    this.repairs.add(prefix, nowMs);
  }

  /** Drops the pending work for a peer that has no subscriber on the bus. */
  onUnreachable(peer: string): void {
    this.state?.exchange.drop(peer);
  }

  /** Runs once a second while the node is ready. */
  tick(step: Step, isAlive: (name: string) => boolean): void {
    const { state } = this;
    const { repair } = this.options;
    if (state === undefined) return;
    state.exchange.tick(step);
    if (repair === undefined) {
      // This node still responds to its peers.
      this.scheduleSlice(step, state);
      return;
    }
    const { monoMs } = step.now;
    this.nextRoundMs ??= monoMs + repair.everyMs * this.firstRoundFraction;
    if (monoMs >= this.nextRoundMs) {
      // After a pause, run one round rather than every missed one.
      this.nextRoundMs = Math.max(this.nextRoundMs + repair.everyMs, monoMs);
      this.beginRound(step, state, isAlive);
    }
    this.scrubQuota = state.scrub.quota(repair.scrubRowsPerSecond, monoMs);
    this.requestRepairs(step, state);
    this.scheduleSlice(step, state);
  }

  /** Handles a message from a member. Throws {@link DecodeError} before changing anything. */
  receive(step: Step, from: FrameHeader, message: AntiEntropyMessage): void {
    const { state } = this;
    if (state === undefined) return;
    const peer = from.name;
    validate(message, state.ring.vnodes);
    this.credits.onMessage(peer, from.boot);
    // Only a peer that has pruned begins a comparison.
    if (message.kind === 'treeRoots' || message.kind === 'rowsRequest') this.pruner.isUrgent = true;
    // Until pruning is done, our trees include what peers have already pruned. Comparing would bring it back.
    if (!this.pruner.isDone && isTreeMessage(message)) return;
    // Sending rows would bring it back too. The requester retries.
    if (this.pruner.isRunning && message.kind === 'rowsRequest') return;
    const isPush =
      message.kind === 'pushRequest' || (message.kind === 'rowsResponse' && message.requestId === 0);
    // The sender tries again, as after a lost frame.
    if (isPush && state.inbox.isFull) return;
    if (message.kind === 'rowsResponse' && !isPush) {
      this.mergeRows(step, peer, state, message);
    } else if (message.kind === 'rowsResponse') {
      state.inbox.add(step, message.entries, (later, entries) => {
        this.mergeRows(later, peer, state, { ...message, entries });
        this.scheduleSlice(later, state);
      });
    } else if (message.kind === 'pushRequest') {
      // The grant queues behind the rows that were pushed before, so they are committed by the time that it is sent.
      state.inbox.add(step, [], (later) => {
        const room = this.options.store.hasRoomFor('copies')
          ? windowAmong(state.ring.topology.members.length)
          : 0;
        later.effects.push(send(addressOf(from), { kind: 'pushGrant', limit: message.pushed + room }));
      });
    } else if (message.kind === 'pushGrant') {
      this.credits.onGrant(peer, message.limit);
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
        exchange.add({ kind: 'round', peer, roots: message.roots, sinceMs: step.now.monoMs });
      else exchange.add({ kind: 'compare', peer, message, sinceMs: step.now.monoMs });
    }
    this.scheduleSlice(step, state);
  }

  private beginRound(
    step: Step,
    { ring, exchange }: TopologyState,
    isAlive: (name: string) => boolean,
  ): void {
    const { name, store } = this.options;
    if (!this.pruner.isDone || !store.hasRoomFor('copies')) return;
    const { monoMs } = step.now;
    const peers = ring.topology.members.map((member) => member.name);
    const others = peers.filter((peer) => peer !== name && isAlive(peer) && exchange.sharesVnodesWith(peer));
    const sinceMs = (peer: string) => this.lastRoundMs.get(peer) ?? 0;
    // The peer that has waited longest goes first, because it may have missed the most.
    const [peer] = others.toSorted((a, b) => sinceMs(a) - sinceMs(b));
    if (peer === undefined) return;
    // Record the round even if no roots are sent. Otherwise two nodes that fill a third would both send
    // everything.
    this.lastRoundMs.set(peer, monoMs);
    const roots = exchange.rootsFor(peer, monoMs);
    if (roots !== undefined) step.effects.push(toPeer(peer, roots));
  }

  private scheduleSlice(step: Step, state: TopologyState): void {
    if (!this.isBusy(state)) return;
    this.runner.repeat(step, 'anti_entropy', (later, size) =>
      this.isBusy(state) ? state.exchange.runSlice(later, size) : undefined,
    );
  }

  /** A node sends no rows until it has pruned them. */
  private isBusy({ exchange }: TopologyState): boolean {
    return exchange.isBusy && !this.pruner.isRunning;
  }

  build(step: Step, size: SliceSize): Work | undefined {
    if (this.state === undefined) return undefined;
    const { trees, usage } = this.state;
    const entries = trees.build(size.rows, size.bytes);
    usage.onTreeRows({ entries, isAll: trees.isComplete });
    for (const entry of entries) if (isSuspect(entry)) this.onCorruptRow(entry.at.prefix, step.now.monoMs);
    if (this.areTreesBuilt)
      step.effects.push(log('info', 'trees_built', { rows: this.options.store.count('rows') }));
    return { rows: entries.length, bytes: valueBytes(entries) };
  }

  /** Merges rows from another owner, and sends back those of which this node has more. */
  private mergeRows(
    step: Step,
    from: string,
    { exchange }: TopologyState,
    message: MessageOf<'rowsResponse'>,
  ): void {
    const { store } = this.options;
    // The repair of a corrupt row takes the place of that row, and a move may be waiting for it.
    if (message.requestId === 0 ? !store.hasRoomFor('copies') : store.readOnly) return;
    const merged = this.replicas.mergeFromPeer(step, from, message.entries);
    if (merged === undefined) return;
    for (const { prefix, isNew } of merged) exchange.onRow(prefix, step.now.monoMs, isNew);
    for (const { entry, prefix, isNew } of merged)
      if (!isNew && entry.parts === 1) exchange.markCovered(prefix, entry.digest);
    const repaired = merged.filter(({ isNew }) => isNew).length;
    this.stats.repaired += repaired;
    if (repaired > 0) step.effects.push(log('debug', 'rows_repaired', { rows: repaired, from }));
    const isAheadOfPeer = ({ entry, digest }: (typeof merged)[number]) =>
      entry.part === entry.parts - 1 && digest !== entry.digest;
    const ahead = message.more ? merged.filter(isAheadOfPeer).map(({ prefix }) => prefix) : [];
    if (ahead.length > 0) exchange.add({ kind: 'send', peer: from, id: 0, prefixes: ahead, more: false });
    if (message.requestId !== 0 && merged.length === message.entries.length)
      this.onRepairPage(step, from, message);
  }

  // ---- corrupt rows ----

  get isScrubDue(): boolean {
    return this.scrubQuota !== undefined;
  }

  get scrubProgress(): number | undefined {
    return this.state?.scrub.progress;
  }

  scrubNext(step: Step, size: SliceSize): Work | undefined {
    const { state, scrubQuota: quota } = this;
    if (state === undefined || quota === undefined) return undefined;
    const allowed = { rows: Math.min(size.rows, quota.rows), bytes: Math.min(size.bytes, quota.bytes) };
    const read = this.scrub(step, state, state.scrub, allowed);
    const left = { rows: quota.rows - read.rows, bytes: quota.bytes - read.bytes };
    this.scrubQuota = left.rows > 0 && left.bytes > 0 && this.scrubProgress !== undefined ? left : undefined;
    return read;
  }

  private scrub(step: Step, { usage }: TopologyState, scrub: Scrub, { rows, bytes }: SliceSize): Work {
    const { monoMs } = step.now;
    const { suspects, vanished, unindexed, read } = scrub.runSlice(rows, step.now, bytes);
    for (const prefix of suspects) this.onCorruptRow(prefix, monoMs);
    if (vanished > 0) step.effects.push(log('alarm', 'rows_vanished', { leaves: vanished }));
    if (vanished > 0) usage.discard(monoMs);
    // A scan for changes has passed over such rows.
    if (vanished > 0 || unindexed.length > 0) this.replicas.changes.outdateAll();
    if (unindexed.length === 0 || this.options.store.readOnly) return read;
    step.effects.push(log('alarm', 'names_damaged', { names: unindexed.length }));
    for (const at of unindexed) this.options.store.reindex(at);
    return read;
  }

  private requestRepairs(step: Step, { ring }: TopologyState): void {
    if (this.options.store.readOnly) return;
    const { name } = this.options;
    const othersOf = (prefix: number) => {
      const { vnode } = rangeOf(prefix, 0, ring.vnodes);
      if (ring.slotOf(vnode, name) < 0) return undefined;
      // Include transition replicas: one of them may have the only remaining copy.
      return ring.writeReplicas(vnode).filter((replica) => replica !== name && !ring.isRemoved(replica));
    };
    for (const { prefix, id, others } of this.repairs.due(step.now.monoMs, othersOf)) {
      for (const other of others)
        step.effects.push(toPeer(other, { kind: 'rowsRequest', id, prefixes: [prefix] }));
      if (others.length === 0) this.completeRepair(step, this.repairs.closeRequest(id));
    }
  }

  private onRepairPage(step: Step, from: string, message: MessageOf<'rowsResponse'>): void {
    if (this.repairs.onPage(from, message))
      this.completeRepair(step, this.repairs.closeRequest(message.requestId));
  }

  /** Completes a repair once every other replica has sent its rows at the position. */
  private completeRepair(step: Step, request: RepairRequest | undefined): void {
    if (request === undefined) return;
    const { prefix, requestedMs } = request;
    const rows = rowsAt(this.options.store, prefix);
    const isLost = rows.some(({ kind }) => kind === 'corrupt');
    const lostMs = isLost ? this.repairs.lostSince(prefix, step.now.monoMs) : step.now.monoMs;
    const waitsFrom = this.replicas.completeRepair(step, rows, requestedMs, lostMs);
    if (waitsFrom !== undefined) this.repairs.retryAfterWait(prefix, waitsFrom);
    else this.repairs.remove(prefix);
  }
}

function isTreeMessage(message: AntiEntropyMessage): message is TreeMessage {
  return message.kind === 'treeRoots' || message.kind === 'treeNodes' || message.kind === 'treeRows';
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

const RESPONSE_BYTES_PER_SECOND = 1024 * 1024;
/** Leaves room to add a window without losing precision. */
const PUSHED_MAX = 2 ** 52;
