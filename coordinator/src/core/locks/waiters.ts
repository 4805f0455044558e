import { assert, must } from '@circlet/shared/assert.ts';
import { isOutOfTurn } from '@circlet/shared/atomic/lock-format.ts';
import type { Acquire, HolderView, LockRequest, LockResult } from './contract.ts';
import type { LockEnv, Pending } from './env.ts';
import type { HeldLock } from './ownership.ts';
import { PLACE_MS, type Queue } from './queue.ts';

export type Waiter = Pending<Acquire> & Pick<LockRequest, 'id'>;

/**
 * Why a request ends, which decides what becomes of its place.
 *
 * - `granted`: it stays, to mark whose turn it is.
 * - `timedOut`: it ends by itself, so no write can race with the client's next request.
 * - `redirected`: it stays live, because the client will repeat its request.
 * - `gone`: it ends now.
 */
export type Parting = 'granted' | 'timedOut' | 'redirected' | 'gone';

/** A place lasts no longer than its lease, or it would get a second turn after that. But it must outlast two refreshes. */
const PLACE_MS_MIN = 3_000;
/** A client repeats a wait that is this long, so its place outlasts it by the time that the next request needs. */
const LONG_WAIT_MS = 5_000;
const REPEAT_MS = 300;
/** The clocks of two requests differ by less. */
const SLACK_MS = 250;
/** A handover that was decided before a contender left arrives within this time, unless the cluster has a fault. */
const DEPARTED_MS = 1_000;

/**
 * The requests that one coordinator has for acquiring one lock, and their places in the queue. The requests of one
 * contender share a place.
 *
 *    arrived --the lock is another's--> queued --a grant, or the end of its wait--> departed, for a second
 */
export class Waiters {
  /** In order of arrival. */
  readonly arrived = new Set<Waiter>();
  /** The contenders that have or are getting a place, in order of arrival. */
  readonly queued = new Set<string>();
  private readonly env: LockEnv;
  private readonly queue: Queue;
  private readonly byId = new Map<number, Waiter>();
  private readonly byContender = new Map<string, Set<Waiter>>();
  /** Until when a handover to each of these contenders is passed on. */
  private readonly departed = new Map<string, number>();

  constructor(env: LockEnv, queue: Queue) {
    this.env = env;
    this.queue = queue;
  }

  get all(): readonly Waiter[] {
    return [...this.byId.values()];
  }

  get isEmpty(): boolean {
    return this.byId.size === 0 && this.departed.size === 0;
  }

  /** Whether a change of the lock's key can concern a contender that has left or is waiting. */
  get needNews(): boolean {
    return this.queued.size > 0 || this.departed.size > 0;
  }

  find(request: number): Waiter | undefined {
    return this.byId.get(request);
  }

  of(contender: string): readonly Waiter[] {
    return [...(this.byContender.get(contender) ?? [])];
  }

  has(contender: string): boolean {
    return this.byContender.has(contender);
  }

  hasDeparted(contender: string): boolean {
    return this.departed.has(contender);
  }

  add(waiter: Waiter): void {
    const { contender } = waiter.action;
    this.byId.set(waiter.id, waiter);
    this.byContender.set(contender, (this.byContender.get(contender) ?? new Set()).add(waiter));
    this.arrived.add(waiter);
  }

  /** Gives a request that has arrived a place, or refuses it if it does not wait. */
  enqueue(waiter: Waiter, holder: HolderView | undefined): void {
    if (endOf(waiter) <= this.env.cycle.nowMs) {
      const { contender, reserveMs } = waiter.action;
      this.end(waiter, { kind: 'held', by: holder }, 'timedOut');
      if (reserveMs !== undefined && !this.queued.has(contender)) this.queue.reserve(contender, reserveMs);
      return;
    }
    this.arrived.delete(waiter);
    this.env.onQueued(waiter.id);
    this.queued.add(waiter.action.contender);
    this.keep(waiter.action.contender, false);
  }

  /** Responds to a request. */
  end(waiter: Waiter, result: LockResult, parting: Parting): void {
    const { contender, isRepeatable } = waiter.action;
    assert(this.byId.delete(waiter.id), 'a request gets one response');
    const queuedMs = this.arrived.delete(waiter) ? 0 : this.env.cycle.nowMs - waiter.arrivedMs;
    this.env.respond(waiter.origin, { kind: 'lock', result, queuedMs });
    const twins = this.byContender.get(contender);
    twins?.delete(waiter);
    if (twins?.size !== 0) {
      const hadPlace = this.queued.has(contender) && waiter.action.waitMs > 0;
      if (hadPlace && parting === 'gone') this.keep(contender, false);
      return;
    }
    this.byContender.delete(contender);
    if (!this.queued.delete(contender)) return;
    const isGone = parting === 'gone' || (parting === 'redirected' && !isRepeatable);
    if (isGone) this.queue.change(contender, { kind: 'end' });
    else this.queue.forget(contender);
    if (isGone || parting === 'timedOut') this.depart(contender);
  }

  /** Takes a contender out of the queue, through whichever coordinator it waits. */
  withdraw(contender: string): void {
    const isOwn = this.has(contender) || this.hasDeparted(contender);
    this.dismiss(contender);
    this.depart(contender);
    this.queue.change(contender, { kind: 'withdraw', isOwn, sinceMs: this.env.cycle.nowMs });
  }

  /** Passes on an offer that this contender gets within the next second. */
  depart(contender: string): void {
    this.departed.set(contender, this.env.cycle.nowMs + DEPARTED_MS);
  }

  /** Forgets those that departed until this time, which is in the future to forget all. */
  forgetDeparted(untilMs: number): void {
    for (const [contender, endMs] of this.departed) if (endMs <= untilMs) this.departed.delete(contender);
  }

  /** Whether the last view of the queue has a waiter of this coordinator ahead of an owner that is in turn. */
  isAnyPassedBy({ contender, holder }: HeldLock): boolean {
    const first = this.queue.places.find(({ id }) => id === contender || this.queued.has(id));
    return first !== undefined && first.id !== contender && !isOutOfTurn(holder);
  }

  /** Compares the places with a new view of the queue. Others can remove, overwrite or pass over a place. */
  keepPlaces(owner: HeldLock | undefined, isHeld: boolean, atMs: number): void {
    const { queue, env } = this;
    const positions = new Map(queue.places.map(({ id }, at) => [id, at]));
    const ownerAt =
      owner === undefined || isOutOfTurn(owner.holder) ? -1 : (positions.get(owner.contender) ?? -1);
    for (const contender of this.queued) {
      // The place of the owner is about to be removed.
      if (queue.isChanging(contender) || (isHeld && contender === owner?.contender)) continue;
      const at = positions.get(contender);
      const place = queue.places[at ?? -1];
      const wholeMs = this.placeEndOf(contender) - env.cycle.nowMs;
      // It is renewed once a third of its longest life has passed.
      const neededMs = Math.min(wholeMs, (2 * this.placeMsOf(contender)) / 3) - SLACK_MS;
      if (at === undefined || place === undefined) this.keep(contender, false);
      else if (place.isWithdrawn) this.dismiss(contender);
      else if (at < ownerAt || place.liveUntilMs < atMs + neededMs) this.keep(contender, at < ownerAt);
    }
  }

  /** Refuses the requests of a contender that has given up. */
  private dismiss(contender: string): void {
    for (const waiter of this.of(contender)) this.end(waiter, { kind: 'held' }, 'timedOut');
  }

  private keep(contender: string, toEnd: boolean): void {
    this.queue.change(contender, { kind: 'keep', untilMs: this.placeEndOf(contender), toEnd });
  }

  private placeMsOf(contender: string): number {
    const { ttlSeconds } = must(this.of(contender)[0], 'a queued contender has a request').action;
    return Math.min(PLACE_MS, Math.max(PLACE_MS_MIN, ttlSeconds * 1_000));
  }

  /** Returns when a place that is written now should end, by the monotonic clock. */
  private placeEndOf(contender: string): number {
    const ends = this.of(contender).map((waiter) => {
      const { isRepeatable, waitMs } = waiter.action;
      return endOf(waiter) + (isRepeatable && waitMs >= LONG_WAIT_MS ? REPEAT_MS : 0);
    });
    return Math.min(Math.max(...ends), this.env.cycle.nowMs + this.placeMsOf(contender));
  }
}

/** Returns when a request's wait ends, by the monotonic clock. */
export function endOf({ arrivedMs, action }: Waiter): number {
  return arrivedMs + action.waitMs;
}
