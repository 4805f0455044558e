import { assert } from '@circlet/shared/assert.ts';
import { fromLatin1, latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Address } from '@circlet/shared/host/machine.ts';
import { rangeOf } from '@circlet/shared/merkle/range.ts';
import {
  type Changed,
  type ChangePosition,
  type Changes,
  HELD_MAX,
  HOLD_MS,
} from '@circlet/shared/protocol/coordinator-node/changes.ts';
import { prefixEnd } from '@circlet/shared/protocol/coordinator-node/listing.ts';
import type { RefusalReason } from '@circlet/shared/protocol/coordinator-node/replica.ts';
import { positionOf, prefixOf } from '@circlet/shared/ring/position.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { send, type Cycle } from '../effects.ts';
import type { Row } from '../store/row.ts';
import type { Locator, Store } from '../store/store.ts';
import type { SliceSize, Work } from '../background/job.ts';
import type { Runner } from '../background/runner.ts';
import { LongPollTable } from './long-poll-table.ts';
import { Journal, type WatchedRange } from './journal.ts';
import { changedAmong, digestOf } from './scan.ts';
import { Stamps } from './stamps.ts';

export interface ChangeServerOptions {
  readonly name: string;
  readonly boot: string;
  readonly store: Store;
  /** Only tests lower the size of the journal and of a scan's pages, to reach both limits with a few keys. */
  readonly journalKeysMax?: number | undefined;
  readonly scanKeysMax?: number | undefined;
}

interface Request extends WatchedRange {
  readonly to: Address;
  readonly id: number;
}

/** A request that has a position, and so may be due some keys. */
interface Poll extends Request, Pick<Changes, 'scan' | 'mayHold'> {
  readonly since: ChangePosition;
}

/**
 * Tells coordinators which keys have changed (`protocol/coordinator-node/changes.ts` of shared). A request is served from the journal
 * if that reaches back to its position, and otherwise by a scan for later stamps. Without requests, the server only
 * issues stamps.
 *
 * Replies are effects, so the host sends them after the commit of the writes that they cover.
 */
export class ChangeServer {
  readonly stamps: Stamps;
  private readonly name: string;
  private readonly store: Store;
  private readonly runner: Runner;
  private readonly journalKeysMax: number | undefined;
  private readonly scanKeysMax: number;
  /** At most `HELD_MAX` requests, whose ranges have not been written since their positions. */
  private readonly held = new LongPollTable<Request>();
  /** The held requests that the current cycle has woken. `flush` empties it. */
  private woken: Poll[] = [];
  /** At most `SCANS_MAX` requests for prefixes, whose positions are older than the journal. */
  private readonly scans: Poll[] = [];
  private ring: Ring | undefined;
  /** It exists until `JOURNAL_IDLE_MS` after `lastRequestMs`, and so whenever a request is held. */
  private journal: Journal | undefined;
  private lastRequestMs = 0;

  constructor({ name, boot, store, journalKeysMax, scanKeysMax }: ChangeServerOptions, runner: Runner) {
    this.journalKeysMax = journalKeysMax;
    this.scanKeysMax = scanKeysMax ?? Number.POSITIVE_INFINITY;
    this.name = name;
    this.store = store;
    this.runner = runner;
    this.stamps = new Stamps(store, boot);
  }

  /** Call it after the runner was cleared, and once frames carry the new epoch. */
  adopt(cycle: Cycle, ring: Ring): void {
    const { name, ring: before } = this;
    this.ring = ring;
    const isGained = (vnode: number) =>
      ring.isOwner(vnode, name) && (before?.vnodes !== ring.vnodes || !before.isOwner(vnode, name));
    if (before !== undefined && ring.topology.owners.some((_, vnode) => isGained(vnode))) {
      // The node has reported nothing of that vnode, and may have owned it when an old position was given.
      for (const request of this.held.takeArrivedBy(cycle.now.monoMs)) refuse(cycle, request, 'wrong_epoch');
      this.outdateAll();
    }
    this.paceScans(cycle);
  }

  /**
   * Adds a row write to the journal, wakes the requests that wait for its key, and returns the stamp to store in the
   * row. `row` is undefined for a removal that changes what a read returns.
   */
  recordWrite(at: Locator, row: Row | undefined): number {
    const stamp = this.stamps.next();
    if (this.journal === undefined || !this.isOwned(at)) return stamp;
    const key = latin1(at.key);
    this.journal.add(stamp, key, digestOf(row));
    for (const request of this.held.takeMatching(key)) this.wake(request, stamp - 1);
    return stamp;
  }

  /** Outdates all positions, because rows have changed in a way that no stamp shows. */
  outdateAll(): void {
    const { stamp } = this.stamps.present;
    for (const request of this.held.takeArrivedBy(Number.POSITIVE_INFINITY)) this.wake(request, stamp);
    this.stamps.outdateAll();
  }

  /** Serves a request, or refuses it for `reason`. */
  onRequest(cycle: Cycle, to: Address, message: Changes, reason: RefusalReason | undefined): void {
    const { id, isPrefix, since, mayHold } = message;
    const request = { to, id, key: latin1(message.key), isPrefix };
    if (reason !== undefined || !this.stamps.prepare()) return refuse(cycle, request, reason ?? 'read_only');
    this.lastRequestMs = cycle.now.monoMs;
    this.journal ??= new Journal(this.stamps.present.stamp, this.journalKeysMax);
    if (since === undefined) return this.replyNow(cycle, request, 'current');
    // Copy the key, which is a view into the frame.
    const scan = message.scan && { began: message.scan.began, from: Uint8Array.from(message.scan.from) };
    this.serve(cycle, { ...request, since, scan, mayHold });
  }

  /** Replies to the requests that the cycle has woken. Call it at the end of every cycle. */
  flush(cycle: Cycle): void {
    if (this.woken.length === 0) return;
    const { woken } = this;
    this.woken = [];
    for (const poll of woken) this.serve(cycle, poll);
  }

  /** Runs once a second. */
  tick(cycle: Cycle): void {
    const { monoMs } = cycle.now;
    for (const request of this.held.takeArrivedBy(monoMs - (HOLD_MS - 1_000)))
      this.replyNow(cycle, request, 'current');
    if (monoMs - this.lastRequestMs > JOURNAL_IDLE_MS) this.journal = undefined;
    assert(this.held.size === 0 || this.journal !== undefined, 'held requests have a journal');
  }

  /** A held request has missed nothing up to `stamp`, however old its own position is. */
  private wake(request: Request, stamp: number): void {
    this.woken.push({ ...request, since: this.stamps.positionAt(stamp), scan: undefined, mayHold: false });
  }

  private serve(cycle: Cycle, poll: Poll): void {
    const { journal, stamps } = this;
    if (journal !== undefined && journal.from <= poll.since.stamp) {
      if (this.isOutdated(cycle, poll, 0)) return;
      const { keys, stoppedAt } = journal.read(poll, poll.since.stamp);
      const position = stoppedAt === undefined ? stamps.present : stamps.positionAt(stoppedAt);
      if (keys.length > 0 || stoppedAt !== undefined || !poll.mayHold)
        this.reply(cycle, poll, keys, position);
      else if (this.held.size < HELD_MAX) this.held.add(poll, cycle.now.monoMs);
      else refuse(cycle, poll, 'busy');
    } else if (!poll.isPrefix) {
      // One row costs no more than a read.
      this.scanPage(cycle, poll, UNLIMITED);
    } else if (this.scans.length < SCANS_MAX) {
      this.scans.push(poll);
      this.paceScans(cycle);
    } else {
      refuse(cycle, poll, 'busy');
    }
  }

  /** Replies, and returns true, if the node cannot tell what has changed since the request's position. */
  private isOutdated(cycle: Cycle, poll: Poll, floor: number): boolean {
    if (!this.stamps.prepare()) refuse(cycle, poll, 'read_only');
    else if (!this.stamps.isKnown(poll.since)) this.replyNow(cycle, poll, 'lost');
    else if (poll.since.stamp < floor) this.replyNow(cycle, poll, 'reaped');
    else return false;
    return true;
  }

  private paceScans(cycle: Cycle): void {
    if (this.scans.length > 0)
      this.runner.submit(cycle, 'watch_scan', (later, size) => this.scan(later, size));
  }

  /** Serves one page of each waiting scan, as far as the slice's size allows. */
  private scan(cycle: Cycle, size: SliceSize): Work {
    const done = { rows: 0, bytes: 0 };
    while (done.rows < size.rows && done.bytes < size.bytes) {
      const poll = this.scans.shift();
      if (poll === undefined) break;
      const rows = Math.min(size.rows - done.rows, this.scanKeysMax);
      const work = this.scanPage(cycle, poll, { rows, bytes: size.bytes - done.bytes });
      done.rows += Math.max(1, work.rows);
      done.bytes += work.bytes;
    }
    this.paceScans(cycle);
    return done;
  }

  private scanPage(cycle: Cycle, poll: Poll, size: SliceSize): Work {
    const { store, stamps } = this;
    // Checked for every page, because a row may be removed before the scan reaches it.
    if (this.isOutdated(cycle, poll, stamps.floor)) return { rows: 0, bytes: 0 };
    const key = fromLatin1(poll.key);
    const { began, from } = poll.scan ?? { began: stamps.present, from: key };
    const stop = poll.isPrefix ? store.stopInKeys?.(from, prefixEnd(key), false) : undefined;
    const found = poll.isPrefix
      ? store.scanKeys(from, stop ?? prefixEnd(key), size.rows)
      : [{ key, prefix: prefixOf(positionOf(key)) }];
    const {
      keys,
      next = stop,
      work,
    } = changedAmong(store, found, poll.since.stamp, size, (at) => this.isOwned(at));
    if (next === undefined) this.reply(cycle, poll, keys, began);
    else this.reply(cycle, poll, keys, poll.since, { began, from: next });
    return work;
  }

  private reply(
    cycle: Cycle,
    { to, id }: Request,
    keys: Changed['keys'],
    position: ChangePosition,
    scan?: Changed['scan'],
  ): void {
    const status = scan === undefined && position.stamp === this.stamps.present.stamp ? 'current' : 'more';
    cycle.effects.push(send(to, { kind: 'changed', id, status, keys, position, scan }));
  }

  private replyNow(cycle: Cycle, { to, id }: Request, status: Changed['status']): void {
    const position = this.stamps.present;
    cycle.effects.push(send(to, { kind: 'changed', id, status, keys: [], position, scan: undefined }));
  }

  private isOwned({ prefix }: Locator): boolean {
    const { ring } = this;
    assert(ring !== undefined, 'a node with rows to report has a ring');
    return ring.isOwner(rangeOf(prefix, 0, ring.vnodes).vnode, this.name);
  }
}

function refuse(cycle: Cycle, { to, id }: Request, reason: RefusalReason): void {
  cycle.effects.push(send(to, { kind: 'refused', id, reason, monoMs: Math.floor(cycle.now.monoMs) }));
}

/** A client that reconnects within this time finds the journal still there. */
const JOURNAL_IDLE_MS = 60_000;
/** A saturated node serves this many full pages in two seconds, so coordinators need not give up on them. */
const SCANS_MAX = 128;
const UNLIMITED: SliceSize = { rows: Number.POSITIVE_INFINITY, bytes: Number.POSITIVE_INFINITY };
