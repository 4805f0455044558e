import { idsOfSource, idsStartingWith } from '@circlet/shared/causality/superseded-ids.ts';
import {
  type Context,
  delta,
  withoutPruned,
  singleAttemptWrites,
} from '@circlet/shared/causality/context.ts';
import { type Dot, isActorOf, makeActor } from '@circlet/shared/causality/dot.ts';
import { isExpired } from '@circlet/shared/causality/expiry.ts';
import { hasDot, type History, lastCounter } from '@circlet/shared/causality/history.ts';
import {
  emptyState,
  findWrite,
  idsOf,
  isAmong,
  isEmptyState,
  type KeyState,
  merge,
  stateOfOnly,
  type Sibling,
  type WriteId,
  type WriteIds,
} from '@circlet/shared/causality/key-state.ts';
import { completePart, type StatePart } from '@circlet/shared/causality/parts.ts';
import { SEQUENCED, sequenceOf, sourceOf } from '@circlet/shared/causality/write-id.ts';
import { type SipKey, siphash } from '@circlet/shared/hash/siphash.ts';
import {
  CLOSED_MAX,
  CLOSED_RESERVE,
  CLOCK_ERROR_MS,
  DOTS_PER_WRITE_MAX,
  SIBLINGS_BYTES_MAX,
  TIMEOUT_MS_MAX,
} from '@circlet/shared/protocol/limits.ts';
import type { Lead, Led, RefusalReason } from '@circlet/shared/protocol/replica.ts';
import { type Row, seal, stateOf } from '../store/row.ts';
import { idsInMask } from '@circlet/shared/causality/single-attempt-mask.ts';

/**
 * The rules of one replica for one key, as functions from the row before to the row after. What `before` is:
 * `undefined` when nothing is held, `'corrupt'` when something was and cannot be read.
 */
export type Before = Row | 'corrupt' | undefined;

/** Who the replica is in this life, what it has issued in it, and what its clock says. */
export interface Minter {
  readonly node: string;
  readonly boot: string;
  /** Keys all digests (protocol.md, rule 25). */
  readonly digestKey: SipKey;
  /** The last serial that was given to an actor in this life. */
  readonly serial: number;
  readonly monoMs: number;
  readonly epoch: number;
}

export interface Hinting {
  /** Slots this replica stands in for, 0 as an owner. */
  readonly owed: number;
  /** This pod's wall clock; 0 in background repair, which removes no expired values. */
  readonly wallMs: number;
}

export type LeadResult =
  | {
      readonly kind: 'led';
      readonly outcome: Led['outcome'];
      readonly dots: readonly Dot[];
      readonly writtenAtMs: number;
      readonly ttlSeconds?: number | undefined;
      /** What is left of the one that was sent, if that is less. */
      readonly context?: Context | undefined;
      /** The row to store; undefined when nothing changed. */
      readonly row?: Row;
      /** The serial to remember as issued. */
      readonly serial: number;
      readonly doubleDots: number;
    }
  | { readonly kind: 'refused'; readonly reason: RefusalReason | 'sequence_passed' };

/**
 * Step 1 of a write: give it a dot and merge it (law 3; protocol.md, rules 1, 2, 4, 19, 22). A lead that already holds
 * or has closed the write mints nothing: the coordinator learns what is there and must still reach W with it.
 */
export function lead(before: Before, request: Lead, minter: Minter, hinting: Hinting): LeadResult {
  const row = before === 'corrupt' ? undefined : before;
  const state = row === undefined ? emptyState : stateOf(row);
  const context = withoutPruned(request.context, state);
  const left = context === request.context ? undefined : context;
  const known = knownWrite(state, request, minter.serial);
  if (known !== undefined) return known.kind === 'led' ? { ...known, context: left } : known;
  if (request.reconfirms.length > 0) return restate(row, state, request, minter, hinting, left);

  const { dot, serial } =
    isRetriable(request) && hinting.owed !== 0 && repeatsIn(state.history) < REPEATS_MAX
      ? { dot: dotOfRepeat(request.writeId, minter), serial: minter.serial }
      : mint(row, state, request.context.history, minter);
  const { writeId, deleted, writtenAtMs, ttlSeconds, check, body } = request;
  const sibling: Sibling = { writeId, dots: [dot], deleted, writtenAtMs, ttlSeconds, check, body };
  const singleAttempt = idsOf([
    ...singleAttemptWrites(context),
    ...idsInMask(state, row?.singleAttempt ?? ''),
  ]);
  const { state: written, doubleDots } = merge(state, delta(context, sibling), singleAttempt);
  const reason = exceededLimit(state, written, request, expiryTime(written, hinting));
  if (reason !== undefined) return { kind: 'refused', reason };
  // A write that was delayed past its own TTL is stored all the same: a lead holds what it mints.
  const next = isExpired(sibling, expiryTime(written, hinting))
    ? written
    : withoutExpired(written, hinting, singleAttempt);
  return {
    kind: 'led',
    outcome: 'minted',
    dots: [dot],
    writtenAtMs,
    ttlSeconds,
    context: left,
    row: {
      ...seal(minter.digestKey, next, singleAttempt),
      own: { actor: dot.actor, last: dot.counter },
      suspectSince: suspicion(before, undefined, minter),
      changedIn: minter.epoch,
      ...owing(row, hinting),
    },
    serial,
    doubleDots,
  };
}

/** A write may not take a key further past a limit. Expired values count against none. */
function exceededLimit(
  before: KeyState,
  after: KeyState,
  request: Lead,
  nowMs: number,
): RefusalReason | undefined {
  const live = ({ siblings }: KeyState): readonly Sibling[] =>
    siblings.filter((sibling) => !isExpired(sibling, nowMs));
  const [was, is] = [live(before), live(after)];
  // Each copy, repair and hint of the key carries all of them, and each part of that writes the row anew.
  const isTooLarge = (): boolean => bytesOf(is) > Math.max(bytesOf(was), SIBLINGS_BYTES_MAX);
  if (is.length > was.length && (is.length > request.siblingsMax || isTooLarge())) return 'too_many_siblings';
  // The ways out of a full history close one more id themselves: a write that is not under a plain key, and a delete.
  const reserve = request.deleted ? CLOSED_RESERVE : request.keyed ? 0 : CLOSED_RESERVE / 2;
  return after.supersededIds.length > Math.max(before.supersededIds.length, CLOSED_MAX + reserve)
    ? 'history_full'
    : undefined;
}

/** Both this pod's clock and the time of a later write must say that a value has expired: one wrong clock removes nothing. */
function expiryTime({ siblings }: KeyState, { wallMs }: Hinting): number {
  return Math.min(
    wallMs,
    siblings.reduce((latestMs, { writtenAtMs }) => Math.max(latestMs, writtenAtMs), 0),
  );
}

/**
 * Every replica that takes a write removes the expired values beside it, so a key that is put with a TTL again and again
 * does not grow. The latest of them stays while an older value does: where the last write wins, it hides that value.
 */
function withoutExpired(state: KeyState, hinting: Hinting, singleAttempt: WriteIds): KeyState {
  if (hinting.wallMs === 0 || state.siblings.every(({ ttlSeconds }) => ttlSeconds === undefined))
    return state;
  const nowMs = expiryTime(state, hinting);
  const byTime = state.siblings.toSorted((a, b) => a.writtenAtMs - b.writtenAtMs);
  const expired = byTime.filter((sibling) => isExpired(sibling, nowMs));
  const oldest = byTime.find((sibling) => !isExpired(sibling, nowMs));
  if (oldest === undefined || expired.length === 0) return state;
  const hides = oldest.writtenAtMs <= (expired.at(-1)?.writtenAtMs ?? 0);
  return merge(
    state,
    { ...emptyState, history: stateOfOnly(hides ? expired.slice(0, -1) : expired).history },
    singleAttempt,
  ).state;
}

/** Whether a client may send the write again. */
function isRetriable({ keyed, writeId }: Lead): boolean {
  return keyed || writeId.startsWith(SEQUENCED);
}

const bytesOf = (siblings: readonly Sibling[]): number =>
  siblings.reduce((sum, { body }) => sum + body.length, 0);

/**
 * An owner that held the write once and does not any more has seen it superseded, though nothing may be left of its name: that is
 * closed now, as its client will be told that it was written, and will ask for it. Of a row that is gone, or in the place of one
 * that was damaged, or a hint, which goes when it is delivered, nobody knows what has become of the write.
 */
function restate(
  row: Row | undefined,
  state: KeyState,
  { writeId, writtenAtMs, reconfirms }: Lead,
  minter: Minter,
  { owed }: Hinting,
  context: Context | undefined,
): LeadResult {
  // Nor of one that has never seen the write: its disk is another, or an older copy. (Once the round has ended, nobody can tell.)
  const hasSeen = reconfirms.some((dot) => hasDot(state.history, dot));
  if (row === undefined || row.suspectSince !== undefined || owed !== 0 || !hasSeen)
    return { kind: 'refused', reason: 'not_owner' };
  const singleAttempt = idsOf(idsInMask(state, row.singleAttempt));
  const { state: next } = merge(state, { ...emptyState, supersededIds: [writeId] }, singleAttempt);
  return {
    kind: 'led',
    outcome: 'closed',
    dots: [],
    writtenAtMs,
    context,
    row: { ...row, ...seal(minter.digestKey, next, singleAttempt), changedIn: minter.epoch },
    serial: minter.serial,
    doubleDots: 0,
  };
}

/** The reply to a write that this replica has met before, or whose Idempotency-Key or sequence number is used up. */
function knownWrite(state: KeyState, request: Lead, serial: number): LeadResult | undefined {
  const { writeId, keyed, reconfirms } = request;
  const used =
    reconfirms.length === 0 && !keyed && isRetriable(request) ? usedSequence(state, request) : undefined;
  if (used === 'sequence_passed') return { kind: 'refused', reason: used };
  const held = findWrite(state, writeId);
  if (held !== undefined) {
    const { dots, writtenAtMs, ttlSeconds } = held;
    return { kind: 'led', outcome: 'held', dots, writtenAtMs, ttlSeconds, serial, doubleDots: 0 };
  }
  if (isAmong(state.supersededIds, writeId)) {
    const { writtenAtMs } = request;
    return { kind: 'led', outcome: 'closed', dots: [], writtenAtMs, serial, doubleDots: 0 };
  }
  const reason = keyed && reconfirms.length === 0 ? reusedKey(state, writeId) : used;
  return reason && { kind: 'refused', reason };
}

/** The first half of the id names the Idempotency-Key, and the second the content. */
function reusedKey(
  { siblings, supersededIds }: KeyState,
  writeId: WriteId,
): 'idempotency_mismatch' | undefined {
  const clientKey = writeId.slice(0, 8);
  const isReused =
    idsStartingWith(supersededIds, clientKey).length > 0 ||
    siblings.some((each) => each.writeId.startsWith(clientKey));
  return isReused ? 'idempotency_mismatch' : undefined;
}

/** The context counts too: its holder may have seen writes of this writer that this replica has missed. */
function usedSequence(
  { siblings, supersededIds }: KeyState,
  { writeId, context }: Lead,
): 'sequence_passed' | 'idempotency_mismatch' | undefined {
  const writer = sourceOf(writeId);
  const named = [...siblings, ...context.writes].map((each) => each.writeId);
  const others = [
    ...idsOfSource(supersededIds, writeId),
    ...named.filter((id) => id !== writeId && id.startsWith(writer)),
  ];
  const highest = others.reduce((most, id) => Math.max(most, sequenceOf(id)), -1);
  if (highest < sequenceOf(writeId)) return undefined;
  return highest > sequenceOf(writeId) ? 'sequence_passed' : 'idempotency_mismatch';
}

/**
 * The next dot. An actor is extended only in the life that began it, on an intact row, and while nothing newer of it is
 * known, here or to the client, than the row itself issued; in every other case a new serial starts at 1, so that a row
 * lost, restored, handed off or copied can never make a dot repeat (rule 4). A suspect row is intact: it forgot the actor of
 * the damaged one with everything else, and began its own, of which it has issued every dot.
 */
function mint(
  row: Row | undefined,
  state: KeyState,
  shown: History,
  minter: Minter,
): { dot: Dot; serial: number } {
  const own = row?.own;
  const extends_ =
    row !== undefined &&
    own !== undefined &&
    isActorOf(own.actor, minter.node, minter.boot) &&
    lastCounter(state.history, own.actor) === own.last &&
    lastCounter(shown, own.actor) <= own.last;
  if (extends_) return { dot: { actor: own.actor, counter: own.last + 1 }, serial: minter.serial };
  const serial = minter.serial + 1;
  return { dot: { actor: makeActor(minter.node, minter.boot, serial), counter: 1 }, serial };
}

/**
 * A fallback forgets a write when its hint is delivered, and may be asked to lead it again any number of times: each time it
 * gives it the same dot, which no other write of the key can have. It is never extended: it is of no life.
 */
function dotOfRepeat(writeId: WriteId, { node, digestKey }: Minter): Dot {
  const hash = siphash(
    digestKey,
    Uint8Array.from(writeId, (c) => c.charCodeAt(0)),
  );
  const boot = Array.from(hash.subarray(0, 11), (byte) => BASE64URL[byte & 63]).join('');
  return { actor: makeActor(node, boot, 0), counter: 1 };
}

/**
 * Each is an actor that the history of the key has until a reap round, and contexts name them all. So of one hint that is held for
 * long only the first few writes have such dots; the others share an actor.
 */
const REPEATS_MAX = 4;
const repeatsIn = ({ actors }: History) => actors.filter((actor) => actor.endsWith('.0')).length;

const BASE64URL = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';

export type MergeResult =
  /** The row to store; undefined when nothing changed. */
  | { readonly kind: 'merged'; readonly row?: Row; readonly doubleDots: number }
  /** What stood for a damaged row was healed, and nobody has anything: there is no row. */
  | { readonly kind: 'vacant' }
  /** The part needs others that have not arrived. */
  | { readonly kind: 'incomplete' }
  /** More attempts at one write than there can be: a row with them could be written, and never read again. */
  | { readonly kind: 'overfull' }
  /** The state holds a dot of this very life that was never issued: somebody else runs under our identity. */
  | { readonly kind: 'clone' };

/**
 * Everything that moves data ends here. `othersReadMs` says that the incoming state has all that every other owner had at
 * this moment or later; see {@link suspicion}.
 */
export function mergeInto(
  before: Before,
  part: StatePart,
  singleAttempt: readonly WriteId[],
  othersReadMs: number | undefined,
  minter: Minter,
  hinting: Hinting,
): MergeResult {
  const row = before === 'corrupt' ? undefined : before;
  if (isClone(row, part.state, minter)) return { kind: 'clone' };
  const state = row === undefined ? emptyState : stateOf(row);
  const incoming = completePart(state, part);
  if (incoming === undefined) return { kind: 'incomplete' };
  const allSole = idsOf([...singleAttempt, ...idsInMask(state, row?.singleAttempt ?? '')]);
  const merged = merge(state, incoming, allSole);
  if (merged.state.siblings.some(({ dots }) => dots.length > DOTS_PER_WRITE_MAX)) {
    return { kind: 'overfull' };
  }
  const suspectSince = suspicion(before, othersReadMs, minter);
  if (isEmptyState(merged.state) && suspectSince === undefined) return { kind: 'vacant' };
  const next: Row = {
    ...seal(minter.digestKey, withoutExpired(merged.state, hinting, allSole), allSole),
    own: row?.own,
    suspectSince,
    changedIn: minter.epoch,
    ...owing(row, hinting),
  };
  if (row !== undefined && sameRow(row, next)) return { kind: 'merged', doubleDots: merged.doubleDots };
  return { kind: 'merged', row: next, doubleDots: merged.doubleDots };
}

function isClone(row: Row | undefined, incoming: KeyState, minter: Minter): boolean {
  return incoming.history.actors.some((actor) => {
    if (!isActorOf(actor, minter.node, minter.boot)) return false;
    if (Number.parseInt(actor.slice(actor.lastIndexOf('.') + 1), 36) > minter.serial) return true;
    return row?.own?.actor === actor && lastCounter(incoming.history, actor) > row.own.last;
  });
}

/**
 * A row that replaces a damaged one may lack writes which the damaged one had acknowledged, so it must not vouch. What all
 * other owners have makes it whole, but not at once: a write that this replica and one other are to acknowledge may be on
 * its way to that other still, and be counted with the acknowledgement from before the damage. So they must be read when
 * nothing can be counted any more that was acknowledged here before. A write that was had been begun by then, and its
 * coordinator counts nothing past the deadline, TIMEOUT_MS_MAX after it was begun at most: from then on, whatever owner's
 * acknowledgement of it was counted has the write, and shows it to whoever reads it. (What is allowed for the error of
 * clocks covers how far two of them drift apart in that time. Owners refuse late work too, but nothing rests on theirs.)
 *
 * A write that was counted by a fallback instead, and is still held there as a hint, may be missing: strict quorums count
 * owners only, and the others promise no more before hints are delivered. The damage happened before it was found, and a
 * new life begins the wait anew, for it cannot compare the clocks.
 */
function suspicion(
  before: Before,
  othersReadMs: number | undefined,
  { boot, monoMs }: Minter,
): Row['suspectSince'] {
  const since = before === 'corrupt' ? undefined : before?.suspectSince;
  if (before !== 'corrupt' && since === undefined) return undefined;
  if (since?.boot !== boot) return { boot, monoMs: Math.floor(monoMs) };
  const isWhole = othersReadMs !== undefined && othersReadMs > since.monoMs + HEALABLE_MS;
  return isWhole ? undefined : since;
}

/** After so long, nothing is on its way any more that was begun before. */
export const HEALABLE_MS = TIMEOUT_MS_MAX + CLOCK_ERROR_MS;

function sameRow(a: Row, b: Row): boolean {
  return (
    a.digest === b.digest &&
    a.singleAttempt === b.singleAttempt &&
    a.suspectSince?.boot === b.suspectSince?.boot &&
    a.suspectSince?.monoMs === b.suspectSince?.monoMs &&
    a.owed === b.owed
  );
}

/** A hint owes its state to every slot it was taken for; its age is that of the oldest write in it. */
function owing(
  row: Row | undefined,
  { owed, wallMs }: Hinting,
): Pick<Row, 'owed' | 'covered' | 'hintedAtMs'> {
  if (owed === 0) return OWES_NOTHING;
  return {
    owed: (row?.owed ?? 0) | owed,
    // Nobody is known to cover what it has become.
    covered: [],
    hintedAtMs: row?.hintedAtMs || Math.max(0, Math.floor(wallMs)),
  };
}

export const OWES_NOTHING = { owed: 0, covered: [], hintedAtMs: 0 };
