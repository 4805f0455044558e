import { wholeHash, isNothing } from '@circlet/shared/merkle/hash.ts';
import { rangeOf, wholeVnode } from '@circlet/shared/merkle/range.ts';
import { Writer } from '@circlet/shared/codec/bytes.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import type { Liveness } from '@circlet/shared/swim/member.ts';
import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { CLOCK_ERROR_MS } from '@circlet/shared/protocol/limits.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import type { BusyRow, Obstacle, ReapReady, ReapTold } from '@circlet/shared/protocol/reaping.ts';
import { type Ring, successorOf, type Topology } from '@circlet/shared/ring/topology.ts';
import type { Trees } from '../anti-entropy/trees.ts';
import { toPeer, type Step } from '../effects.ts';
import { IN_FLIGHT_MS_MAX } from '../replica/replica.ts';
import type { Store } from '../store/store.ts';
import { compareOwners } from './comparison.ts';
import type { Pruner } from './pruner.ts';
import { ReapMemory } from './round-record.ts';

export type ReapMessage = Extract<Message, { readonly kind: `reap${string}` }>;

export function isReapMessage(message: Message): message is ReapMessage {
  const { kind } = message;
  return kind === 'reapRequest' || kind === 'reapReady' || kind === 'reapReport' || kind === 'reapBusy';
}

export interface ReaperOptions {
  readonly name: string;
  readonly boot: string;
  readonly clusterKey: SipKey;
  readonly store: Store;
  readonly folds: Pruner;
  /** How far apart rounds are, milliseconds, and so how long a closed write is remembered at least; undefined: none is called for. */
  readonly everyMs: number | undefined;
}

/** What this node is like at the moment. */
export interface Condition {
  /** It is ready, its trees are summed, and what the last round has folded is folded. */
  readonly isWhole: boolean;
  readonly hints: number;
  /** Rows with something to take away. */
  readonly dead: number;
}

/** What a member had when a round began. */
type Had = Omit<ReapTold, 'atMs'>;

/** The life of a pod. */
interface Caller {
  readonly by: string;
  readonly boot: string;
}

/**
 * This node's part in reap rounds (protocol.md, rule 8). What is dead can be forgotten once it is dead everywhere: on all owners,
 * in no hint, and in no frame. An epoch is what makes sure of the frames, as nobody takes one of another epoch. So a round
 * is an epoch, and every member notes what it has in the very turn in which it adopts it:
 *
 *     at rest --all are ready--> epoch n: all note what they have --all have told--> epoch n + 1: what was equal is folded
 *
 * The first living member by name calls for it. When it dies on the way, or another change comes first, nothing comes of the
 * round, and nothing has been taken away.
 */
export class Reaper {
  private readonly options: ReaperOptions;
  private readonly memory: ReapMemory;
  private ring: Ring | undefined;
  private startedMs: number | undefined;
  /** When the last round began, or this life. */
  private lastCutMs = Number.NEGATIVE_INFINITY;
  /** Whose call this node has said to be ready for. */
  private called: Caller | undefined;
  /** Whether our clock was too far from the caller's when there was last a call. */
  private isClockOff = false;
  /** What it had when the round began that this epoch is, until that has ended or come to nothing. */
  private had: Had | undefined;
  /** What the others had. */
  private readonly told = new Map<string, ReapTold>();
  /** The rows that each member has written since. */
  private readonly busy = new Map<string, readonly BusyRow[]>();
  /** Our own call: who is ready, and how many rows there are to fold. */
  private call: { readonly sinceMs: number; readonly ready: Map<string, number> } | undefined;
  private nextCallMs = Number.NEGATIVE_INFINITY;

  constructor(options: ReaperOptions) {
    this.options = options;
    this.memory = new ReapMemory(options.store, options.name);
  }

  /** Of a store whose log was cut short, and whose topology was not: it may be from before a round. Throws `StoreOutdated`. */
  checkCut(ring: Ring): void {
    this.memory.check(ring, ring);
  }

  /** Before a topology is adopted. Throws `StoreOutdated`. */
  check(ring: Ring): void {
    this.memory.check(this.ring, ring);
  }

  /** In the turn in which it is written down; `trees` are undefined when it was found in the store. */
  adopt(ring: Ring, trees: Trees | undefined, nowMs: number): void {
    this.ring = ring;
    this.call = undefined;
    this.had = undefined;
    this.told.clear();
    this.busy.clear();
    const { reaping, epoch } = ring.topology;
    if (reaping === undefined) return;
    this.lastCutMs = nowMs;
    // A life that was not asked before the round began may be one on an older copy of the disk.
    const isCalled = this.called?.by === reaping.by && this.called.boot === reaping.boot;
    if (!isCalled || trees === undefined) return;
    this.had = this.look(ring, trees);
    if (this.had !== undefined) this.memory.remember(epoch);
  }

  /** Once a second, in a node that is ready. What it returns is to be proposed. */
  tick(
    step: Step,
    condition: Condition,
    status: (name: string) => Liveness | undefined,
  ): Topology | undefined {
    const { ring } = this;
    const { name, everyMs } = this.options;
    if (ring === undefined) return undefined;
    this.startedMs ??= step.now.monoMs;
    // So long after it the next one can be called for.
    if (step.now.monoMs - this.lastCutMs > IN_FLIGHT_MS_MAX) this.had = this.options.folds.busy = undefined;
    const { had } = this;
    const { reaping } = ring.topology;
    const atMs = Math.max(0, Math.floor(step.now.wallMs));
    const rows = had && this.options.folds.busy?.report(this.options.clusterKey);
    if (reaping !== undefined && had !== undefined && reaping.by !== name) {
      if (rows !== undefined && rows.length > 0)
        step.effects.push(toPeer(reaping.by, { kind: 'reapBusy', rows }));
      step.effects.push(toPeer(reaping.by, { kind: 'reapReport', atMs, ...had }));
    }
    if (everyMs === undefined) return undefined;
    const isOurs = reaping !== undefined && reaping.by === name && reaping.boot === this.options.boot;
    if (isOurs && had !== undefined) {
      this.told.set(name, { atMs, ...had });
      this.busy.set(name, rows ?? []);
      const next = this.ended(ring, atMs, step.now.monoMs - this.lastCutMs);
      if (next !== undefined) return next;
    }
    return this.callOthers(step, ring, everyMs, condition, status);
  }

  /** From a member, in our topology. */
  receive(step: Step, from: FrameHeader, message: ReapMessage, condition: Condition): void {
    switch (message.kind) {
      case 'reapRequest': {
        this.compareClocks(step, message.atMs);
        const answer = this.readiness(condition);
        if (answer.waitsFor === 'nothing') {
          this.proveRoom(step);
          this.called = { by: from.name, boot: from.boot };
        }
        step.effects.push(toPeer(from.name, { kind: 'reapReady', ...answer }));
        return;
      }
      case 'reapReady':
        if (message.waitsFor === 'nothing') this.call?.ready.set(from.name, message.dead);
        return;
      case 'reapReport':
        this.told.set(from.name, message);
        return;
      case 'reapBusy':
        this.busy.set(from.name, message.rows);
    }
  }

  /**
   * A disk that filled up while nobody wrote is found full by the next write. That is to be this turn, which comes to nothing then, and
   * not the one that adopts the epoch of the round: whoever cannot write that down answers nobody who has.
   */
  private proveRoom({ now }: Step): void {
    if (this.ring === undefined) return;
    // The same again would take no room.
    const writer = new Writer(this.ring.bytes.length + 8);
    writer.varint(Math.floor(now.monoMs));
    writer.bytes(this.ring.bytes);
    this.options.store.writeMeta('called', writer.finish());
  }

  /** What a call is answered, and what operators are told at any time. */
  readiness(condition: Condition): ReapReady {
    return { waitsFor: this.obstacle(condition), dead: condition.dead };
  }

  private obstacle({ isWhole, hints }: Condition): Obstacle {
    if (this.options.store.readOnly) return 'space';
    if (!isWhole) return 'start';
    if (hints > 0) return 'hints';
    return this.isClockOff ? 'clock' : 'nothing';
  }

  private compareClocks({ now }: Step, atMs: number): void {
    this.isClockOff = Math.abs(now.wallMs - atMs) > CLOCK_ERROR_MS;
  }

  private callOthers(
    step: Step,
    ring: Ring,
    everyMs: number,
    condition: Condition,
    status: (name: string) => Liveness | undefined,
  ): Topology | undefined {
    const { name, boot } = this.options;
    const { topology } = ring;
    const { monoMs, wallMs } = step.now;
    const names = topology.members.map((member) => member.name);
    const isAtRest = topology.move === undefined && topology.members.every(({ state }) => state === 'active');
    const areThere = names.every((other) => other === name || status(other) === 'alive');
    if (!isAtRest || !areThere || names[0] !== name) return undefined;
    const { call } = this;
    if (call !== undefined) {
      if (names.every((other) => call.ready.has(other))) {
        this.call = undefined;
        const dead = [...call.ready.values()].reduce((sum, rows) => sum + rows, 0);
        if (dead === 0) return undefined;
        this.called = { by: name, boot };
        return { ...successorOf(topology), reaping: { by: name, boot } };
      }
      if (monoMs - call.sinceMs < READY_MS) return undefined;
      this.call = undefined;
    }
    // Whatever was asked before the last round began is over: the repeat of a write that it found closed finds it so still.
    const quietMs = monoMs - Math.max(this.lastCutMs, this.startedMs ?? monoMs);
    const lastMs = topology.reaped?.atMs ?? Number.NEGATIVE_INFINITY;
    // A wall clock that was far ahead then would not say so for years.
    const isTime = quietMs >= everyMs || wallMs >= lastMs + everyMs || wallMs < lastMs;
    // Every epoch has what is under way begin again: one that came to nothing is followed by the next an hour later, not a minute.
    const leastMs = Math.max(IN_FLIGHT_MS_MAX, everyMs / 24);
    if (!isTime || quietMs < leastMs || monoMs < this.nextCallMs) return undefined;
    this.nextCallMs = monoMs + RETRY_MS;
    const atMs = Math.max(0, Math.floor(wallMs));
    // Our own clock is what this call goes by, whatever an earlier one of another member went by.
    this.compareClocks(step, atMs);
    if (this.obstacle(condition) !== 'nothing') return undefined;
    this.proveRoom(step);
    this.call = { sinceMs: monoMs, ready: new Map([[name, condition.dead]]) };
    for (const other of names)
      if (other !== name) step.effects.push(toPeer(other, { kind: 'reapRequest', atMs }));
    return undefined;
  }

  /** Undefined when there is more than can be told. */
  private look(ring: Ring, trees: Trees): Had | undefined {
    const roots = [];
    for (let vnode = 0; vnode < ring.vnodes; vnode++) {
      if (!trees.isBuilt(vnode)) return undefined;
      const hash = trees.hash(wholeVnode(vnode));
      if (!isNothing(hash)) roots.push({ vnode, hash: wholeHash(hash) });
    }
    const hints = this.options.store.scan('hints', undefined, HINTS_MAX);
    if (hints.length === HINTS_MAX) return undefined;
    const hinted = new Set(hints.map(({ at }) => rangeOf(at.prefix, 0, ring.vnodes).vnode));
    return { roots, hinted: [...hinted] };
  }

  /** The topology that ends the round, once all members have reported and the owners of some vnode were equal. */
  private ended(ring: Ring, atMs: number, sinceCutMs: number): Topology | undefined {
    const { topology } = ring;
    if (topology.members.some(({ name }) => !this.told.has(name))) return undefined;
    const verdicts = compareOwners(ring, this.told, this.busy);
    if (!verdicts.includes('equal') || (verdicts.includes('differ') && sinceCutMs < BUSY_WAIT_MS))
      return undefined;
    const epochs = verdicts.map((verdict, vnode) =>
      verdict === 'equal' ? topology.epoch : ring.reapEpochOf(vnode),
    );
    // No coordinator whose clock may be believed still shows what had expired by then, be all members' clocks ahead of its own.
    const expiredMs = Math.max(
      0,
      Math.min(...Array.from(this.told.values(), (had) => had.atMs)) - CLOCK_ERROR_MS,
    );
    return { ...successorOf(topology), reaped: { atMs, expiredMs, epochs } };
  }
}

/** How long the caller waits for owners that differ to report their busy rows. Members report once a second. */
const BUSY_WAIT_MS = 3_000;
const READY_MS = 5_000;
const RETRY_MS = 10_000;
const HINTS_MAX = 1_000;
