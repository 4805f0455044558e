import {
  isWaiting,
  LOCK_QUEUE_PREFIX,
  type Place,
  placesIn,
  reservedUntil,
  waitingBehind,
  withdrawnAt,
} from '@circlet/shared/atomic/lock-format.ts';
import {
  encodePatch,
  PATCH_OPERATIONS_MAX,
  type PatchOperation,
} from '@circlet/shared/atomic/patch-codec.ts';
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { fullKey, type FullKey, splitKey } from '@circlet/shared/ring/key.ts';
import type { AtomicAction } from '../atomic/contract.ts';
import { decodeBody } from '../request/body.ts';
import type { Task } from '../flow/scheduler.ts';
import type { AtomicOutcome, LockEnv } from './env.ts';

/** A place lasts this long at most, so the waiters of a coordinator that died this long ago delay nobody. */
export const PLACE_MS = 15_000;

/** What this coordinator has yet to write about one place. */
export type PlaceChange =
  /** Takes or renews it until `untilMs` on the monotonic clock. With `toEnd`, it loses its position. */
  | { readonly kind: 'keep'; readonly untilMs: number; readonly toEnd: boolean }
  /** Keeps its position, without a turn, until this time in milliseconds since 1970. */
  | { readonly kind: 'reserve'; readonly untilAtMs: number }
  /** Tells other coordinators that the contender has given up. `isOwn`: it has waited here. */
  | { readonly kind: 'withdraw'; readonly isOwn: boolean; readonly sinceMs: number }
  /** `serve` removes the place of an owner, and with it the live places ahead, which have had their turn. */
  | { readonly kind: 'end' | 'serve' }
  /** Removes only this place, whose contender has had the lock out of turn. */
  | { readonly kind: 'remove' };

interface QueuedLock extends Task {
  readonly atMs: number;
  waitsElsewhere(contender: string): boolean;
}

interface View {
  readonly places: readonly Place[];
  /** Undefined if the key has no value. */
  readonly etag: string | undefined;
  /** When the operation that showed it began, by the monotonic clock. */
  readonly seenMs: number;
}

/** After a failure the queue is `unavailable` for a while, and counts as empty. */
type Phase =
  { readonly kind: 'idle' | 'running' } | { readonly kind: 'unavailable'; readonly untilMs: number };

/** A lock must not wait for long for a queue whose owners are down. */
const TIMEOUT_MS = 2_000;
const UNAVAILABLE_MS = 2_000;
const TTL_SECONDS = (2 * PLACE_MS) / 1_000;
/** Many clients that give up must not make every write of the queue large. */
const ENDED_MAX = 256;
/** Reservations cost their clients nothing, so they must not fill a queue. */
const RESERVING_PLACES_MAX = 4_096;
const PAUSE_MS_PER_WAITER = 1;
const PAUSE_MS_MAX = 80;
/** With fewer waiters, a release through another coordinator would soon come to a place that is not yet written. */
const BUSY_WAITERS_MIN = 8;

/**
 * One coordinator's view of a lock's queue, and the changes that it has yet to write (rule 47). It runs one operation
 * at a time, for all of its waiters together. A patch appends new places and leaves the others where they are, so
 * coordinators never conflict. The queue decides only whose turn it is, so its failure never fails a request.
 */
export class Queue {
  /** An operation has brought a view that the lock has not yet compared with its waiters. */
  hasNews = false;
  private readonly env: LockEnv;
  private readonly lock: QueuedLock;
  private readonly lockKey: FullKey;
  /** Undefined if the lock's key leaves no room for the prefix. */
  private readonly key: FullKey | undefined;
  private phase: Phase;
  private view: View = { places: [], etag: undefined, seenMs: Number.NEGATIVE_INFINITY };
  private wantedSinceMs = Number.NEGATIVE_INFINITY;
  /** By contender, in order of arrival. A change stays here until its write has succeeded. */
  private readonly changes = new Map<string, PlaceChange>();
  private isTouchDue = false;
  private writtenMs = Number.NEGATIVE_INFINITY;
  /** When the last timer for the end of a pause fires. */
  private wakeMs = Number.NEGATIVE_INFINITY;

  constructor(env: LockEnv, lock: QueuedLock, lockKey: FullKey) {
    const { bucket, key } = splitKey(lockKey);
    const name = new Uint8Array([...new TextEncoder().encode(LOCK_QUEUE_PREFIX), ...key]);
    this.env = env;
    this.lock = lock;
    this.lockKey = lockKey;
    this.key = name.length > KEY_BYTES_MAX ? undefined : fullKey(bucket, name);
    this.phase = this.key ? { kind: 'idle' } : { kind: 'unavailable', untilMs: Number.POSITIVE_INFINITY };
  }

  get places(): readonly Place[] {
    return this.view.places;
  }

  get isAvailable(): boolean {
    return this.phase.kind !== 'unavailable';
  }

  get isIdle(): boolean {
    return this.phase.kind !== 'running' && this.changes.size === 0;
  }

  /** Whether the view lacks a contender that this coordinator is about to add. */
  get isGrowing(): boolean {
    return [...this.changes.values()].some(({ kind }) => kind === 'keep');
  }

  lists(id: string): boolean {
    return this.view.places.some((place) => place.id === id);
  }

  isChanging(id: string): boolean {
    return this.changes.has(id);
  }

  /** Returns whether the view is from `sinceMs` or later. If it is not, a read will bring one. */
  ensureView(sinceMs: number): boolean {
    if (this.phase.kind === 'unavailable') return true;
    this.wantedSinceMs = Math.max(this.wantedSinceMs, sinceMs);
    return this.view.seenMs >= sinceMs;
  }

  /** Returns the contenders that wait behind this owner, in order of arrival. */
  behind(owner: string | undefined): readonly string[] {
    return waitingBehind(this.view.places, owner, this.lock.atMs)
      .filter((place) => this.getsTurn(place))
      .map(({ id }) => id);
  }

  /** Whether a turn of this contender would pass over a reserved place. */
  isReservedAhead(id: string): boolean {
    const { places } = this.view;
    const at = places.findIndex((place) => place.id === id);
    return places.some((place, i) => i < at && this.staysReserved(place));
  }

  private staysReserved(place: Place): boolean {
    const kind = this.changes.get(place.id)?.kind ?? 'reserve';
    return kind === 'reserve' && place.isReserved === true && isWaiting(place, this.lock.atMs);
  }

  private getsTurn({ id, isReserved }: Place): boolean {
    const change = this.changes.get(id);
    return change === undefined ? !isReserved : change.kind === 'keep';
  }

  reserve(id: string, forMs: number): void {
    if (this.view.places.length + this.changes.size < RESERVING_PLACES_MAX || this.lists(id))
      this.change(id, { kind: 'reserve', untilAtMs: this.lock.atMs + forMs });
  }

  /** Replaces an unwritten change of the same place. */
  change(id: string, change: PlaceChange): void {
    if (this.phase.kind !== 'unavailable') this.changes.set(id, change);
  }

  serve(id: string, isOutOfTurn = false): void {
    const kind = isOutOfTurn ? 'remove' : 'serve';
    if (this.lists(id) && this.changes.get(id)?.kind !== kind) this.change(id, { kind });
  }

  /** Returns whether the change of this place is written. If it is not, the next write does not pause. */
  ensureWritten(id: string): boolean {
    if (this.isChanging(id)) this.writtenMs = Number.NEGATIVE_INFINITY;
    return !this.isChanging(id);
  }

  forget(id: string): void {
    this.changes.delete(id);
  }

  advance(): void {
    const { phase } = this;
    if (phase.kind === 'unavailable' && this.env.cycle.nowMs >= phase.untilMs) this.phase = { kind: 'idle' };
    if (this.phase.kind !== 'idle') return;
    // A write brings a view too.
    if (this.isTouchDue) this.run({ kind: 'touch', ...UNCONDITIONAL, ttlSeconds: TTL_SECONDS });
    else if (this.changes.size > 0 && !this.pauses()) this.write();
    if (this.phase.kind === 'idle' && this.view.seenMs < this.wantedSinceMs) this.run({ kind: 'get' });
  }

  /** Every write rewrites the whole queue, so a longer one is written less often. Its waiters have time. */
  private pauses(): boolean {
    const { cycle } = this.env;
    if (this.changes.size >= PATCH_OPERATIONS_MAX / 2) return false;
    const live = this.behind(undefined);
    // Another coordinator passes over a resumed place until it is written, so reservations count only while all wait here.
    const isBusyHere = live.length >= BUSY_WAITERS_MIN && !live.some((id) => this.lock.waitsElsewhere(id));
    const waiting =
      live.length + (isBusyHere ? this.places.filter((place) => this.staysReserved(place)).length : 0);
    const dueMs = this.writtenMs + Math.min(PAUSE_MS_MAX, waiting * PAUSE_MS_PER_WAITER);
    if (cycle.nowMs >= dueMs) return false;
    if (this.wakeMs <= cycle.nowMs) {
      this.wakeMs = dueMs;
      cycle.wake(dueMs - cycle.nowMs, { kind: 'lock', key: this.lockKey, request: undefined });
    }
    return true;
  }

  private write(): void {
    const { places, etag } = this.view;
    const operations: PatchOperation[] = [];
    const sent = new Map<string, PlaceChange>();
    for (const [id, change] of this.changes) {
      if (change.kind === 'withdraw' && !this.ensureView(change.sinceMs)) continue;
      const own = this.operationsFor(id, change, operations);
      const room = PATCH_OPERATIONS_MAX - operations.length;
      // Removals go from the front, so that a part of them leaves the served place to mark the rest.
      if (own.length <= room || change.kind === 'serve') operations.push(...own.slice(0, room));
      if (own.length > room) break;
      sent.set(id, change);
    }
    if (operations.length === 0) {
      for (const id of sent.keys()) this.changes.delete(id);
      if (sent.size > 0) this.env.scheduler.wake(this.lock);
      return;
    }
    operations.push(
      ...this.outdated()
        .slice(0, PATCH_OPERATIONS_MAX - operations.length)
        .map(unset),
    );
    this.writtenMs = this.env.cycle.nowMs;
    const removed = new Set(operations.map(({ path }) => path[0]));
    const isEmptied =
      operations.every(({ op }) => op === 'unset') && places.every(({ id }) => removed.has(id));
    if (isEmptied && etag !== undefined)
      this.run({ kind: 'delete', condition: { kind: 'matches', etags: [etag] }, identity: undefined }, sent);
    else this.run({ ...PATCH, patch: encodePatch(operations) }, sent);
  }

  private operationsFor(
    id: string,
    change: PlaceChange,
    earlier: readonly PatchOperation[],
  ): readonly PatchOperation[] {
    const { atMs } = this.lock;
    if (change.kind === 'keep') {
      const leftMs = Math.ceil(change.untilMs - this.env.cycle.nowMs);
      return [...(change.toEnd ? [unset(id)] : []), set(id, atMs + leftMs)];
    }
    if (change.kind === 'reserve') return [set(id, reservedUntil(change.untilAtMs))];
    const { places } = this.view;
    const at = places.findIndex((place) => place.id === id);
    const own = places[at];
    if (own === undefined) return [];
    if (change.kind === 'remove') return [unset(id)];
    if (change.kind === 'end') return endInPlace(own, atMs, earlier);
    if (change.kind === 'withdraw') {
      // Beside others the place stays, because it marks whose turn it is if an offer to it is on its way.
      const isAlone = places.every((place) => place.id === id || place.liveUntilMs <= atMs);
      return change.isOwn && isAlone ? [unset(id)] : endInPlace(own, withdrawnAt(atMs), earlier);
    }
    // An earlier `serve` of the same write removes its own part.
    const first =
      places.findLastIndex((place, i) => i < at && this.changes.get(place.id)?.kind === 'serve') + 1;
    const passed = places.slice(first, at).filter(({ liveUntilMs }) => liveUntilMs > atMs);
    return [...passed.map((place) => unset(place.id)), unset(id)];
  }

  /** Returns the places that nobody will resume. */
  private outdated(): readonly string[] {
    const { atMs } = this.lock;
    const ended = this.view.places.filter((place) => !isWaiting(place, atMs) && !this.changes.has(place.id));
    const isOutdated = ({ keptUntilMs }: Place, at: number): boolean =>
      keptUntilMs <= atMs || at < ended.length - ENDED_MAX;
    return ended.filter(isOutdated).map(({ id }) => id);
  }

  private run(action: AtomicAction, sent?: ReadonlyMap<string, PlaceChange>): void {
    const { env, key, lock } = this;
    if (key === undefined) return;
    const beganMs = env.cycle.nowMs;
    this.phase = { kind: 'running' };
    env.run({ origin: 'internal', key, action, atMs: lock.atMs, timeoutMs: TIMEOUT_MS }, (outcome) => {
      this.adopt(outcome, action, beganMs, sent);
      env.scheduler.wake(lock);
    });
  }

  private adopt(
    { result, after }: AtomicOutcome,
    { kind }: AtomicAction,
    seenMs: number,
    sent?: ReadonlyMap<string, PlaceChange>,
  ): void {
    const { nowMs } = this.env.cycle;
    const value = after?.value;
    const places = value === undefined ? [] : placesIn(decodeBody(value.body).value);
    if (after === undefined || places === undefined) {
      this.phase = { kind: 'unavailable', untilMs: nowMs + UNAVAILABLE_MS };
      this.view = { places: [], etag: undefined, seenMs: Number.NEGATIVE_INFINITY };
      this.wantedSinceMs = Number.NEGATIVE_INFINITY;
      this.isTouchDue = false;
      this.changes.clear();
      return;
    }
    this.phase = { kind: 'idle' };
    this.view = { places, etag: value?.etag, seenMs };
    this.hasNews = true;
    if (kind !== 'get')
      this.isTouchDue = kind === 'patch' && (value?.expiresAtMs ?? 0) < this.lock.atMs + PLACE_MS;
    if (result.kind !== 'written') return;
    for (const [id, change] of sent ?? []) if (this.changes.get(id) === change) this.changes.delete(id);
  }
}

const UNCONDITIONAL = { condition: undefined, identity: undefined };
const PATCH = {
  kind: 'patch',
  ...UNCONDITIONAL,
  ttlSeconds: TTL_SECONDS,
  ttlIf: 'no_expiry',
  valueBytesMax: VALUE_BYTES_MAX,
} as const;

/**
 * A plain `set` would append a place that has just been served. Its contender may still count as the last owner, so
 * all waiters would seem to have had their turn. The increment refuses the patch if the place is gone.
 */
function endInPlace(
  place: Place,
  end: number | object,
  earlier: readonly PatchOperation[],
): readonly PatchOperation[] {
  const { id, isWithdrawn, isReserved, keptUntilMs } = place;
  if (isWithdrawn || keptUntilMs === 0 || earlier.some(({ path }) => path[0] === id)) return [];
  // A stored place may have a fraction, for which the patch would always be refused.
  if (!Number.isSafeInteger(keptUntilMs)) return [set(id, end)];
  return [{ op: 'increment', path: [id], by: 0, ...(isReserved ? { max: -1 } : { min: 1 }) }, set(id, end)];
}

function set(id: string, end: number | object): PatchOperation {
  return { op: 'set', path: [id], json: JSON.stringify(end) };
}

function unset(id: string): PatchOperation {
  return { op: 'unset', path: [id] };
}
