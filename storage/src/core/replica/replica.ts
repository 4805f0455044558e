import { assert } from '@circlet/shared/assert.ts';
import { decodedTtl, type PackedTtl } from '@circlet/shared/causality/ttl.ts';
import { reusedKey, usedMarker, usedSequence } from '@circlet/shared/causality/used-ids.ts';
import {
  type Context,
  delta,
  withoutPruned,
  singleAttemptWrites,
} from '@circlet/shared/causality/context.ts';
import { type Dot, isActorOf, makeActor } from '@circlet/shared/causality/dot.ts';
import { expiryTime, isExpired, outlivedSiblings } from '@circlet/shared/causality/expiry.ts';
import { outlineOf } from '@circlet/shared/causality/state-codec.ts';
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
import { SEQUENCED } from '@circlet/shared/causality/write-id.ts';
import { type SipKey, siphash } from '@circlet/shared/hash/siphash.ts';
import {
  SUPERSEDED_IDS_MAX,
  SUPERSEDED_IDS_RESERVE,
  CLOCK_ERROR_MS,
  DOTS_PER_WRITE_MAX,
  SIBLINGS_BYTES_MAX,
  TIMEOUT_MS_MAX,
} from '@circlet/shared/protocol/limits.ts';
import type { Lead, LeadReply, RefusalReason } from '@circlet/shared/protocol/coordinator-node/replica.ts';
import { type Row, type StateFields, stateFields, stateOf } from '../store/row.ts';
import { idsInMask } from '@circlet/shared/causality/single-attempt-mask.ts';

/**
 * What a replica has stored for a key: a row, `undefined` if nothing, or `'corrupt'` if the entry fails its
 * checksum.
 *
 * This file holds the rules of one replica for one key, as pure functions from the stored row to the next
 * row. A PUT or DELETE calls {@link lead} on one replica, which mints the write's dot, and then
 * {@link mergeInto} on the others.
 */
export type StoredRow = Row | 'corrupt' | undefined;

/** The identity, actor counter and clock of this replica in the current boot. */
export interface Minter {
  readonly node: string;
  readonly boot: string;
  /** The secret key of all digests (rule 25). */
  readonly digestKey: SipKey;
  /** The last actor serial issued in this boot. */
  readonly serial: number;
  readonly monoMs: number;
  readonly epoch: number;
}

/** Says whether a write is stored as a hint, and when it arrived. */
export interface Hinting {
  /** The slots for which this replica acts as a fallback, one bit each; 0 on an owner. */
  readonly hintSlots: number;
  /** This node's wall clock; 0 in background repair, which removes no expired values. */
  readonly wallMs: number;
}

export const NOT_A_HINT: Hinting = { hintSlots: 0, wallMs: 0 };

export type LeadResult =
  | {
      readonly kind: 'led';
      readonly outcome: LeadReply['outcome'];
      readonly dots: readonly Dot[];
      readonly writtenAtMs: number;
      readonly packedTtl?: PackedTtl | undefined;
      /** The request's context without what reap rounds have pruned; undefined if unchanged. */
      readonly context?: Context | undefined;
      /** Readers of this replica see another value, or a delete, beside the write. */
      readonly hasSibling?: boolean;
      /** The row to store; undefined when nothing changed. */
      readonly row?: Row;
      /** The last actor serial issued, which the caller must remember. */
      readonly serial: number;
      readonly doubleDots: number;
    }
  | { readonly kind: 'refused'; readonly reason: RefusalReason | 'sequence_passed' };

/**
 * Performs the first phase of a write: mints a dot for it and merges it into the row (design principle 3;
 * rules 1, 2, 4, 19, 22). If the row already holds the write, or lists it as superseded, nothing is minted.
 * The result then describes what is stored, and the coordinator must still replicate that to W replicas.
 */
export function lead(before: StoredRow, request: Lead, minter: Minter, hinting: Hinting): LeadResult {
  const row = before === 'corrupt' ? undefined : before;
  const state = row === undefined ? emptyState : stateOf(row);
  const context = withoutPruned(request.context, state);
  const prunedContext = context === request.context ? undefined : context;
  const known = knownWrite(state, request, minter.serial);
  if (known !== undefined) return known.kind === 'led' ? { ...known, context: prunedContext } : known;
  if (request.reconfirms.length > 0) return reconfirm(row, state, request, minter, hinting, prunedContext);

  const { dot, serial } =
    isRetriable(request) && hinting.hintSlots !== 0 && countDerivedDots(state.history) < DERIVED_DOTS_MAX
      ? { dot: derivedDot(request.writeId, minter), serial: minter.serial }
      : mint(row, state, request.context.history, minter);
  const { writeId, deleted, writtenAtMs, check, body } = request;
  const packedTtl = decodedTtl(request.ttlSeconds);
  const sibling: Sibling = { writeId, dots: [dot], deleted, writtenAtMs, packedTtl, check, body };
  const singleAttempt = withMarked(singleAttemptWrites(context), row, state);
  const { state: written, doubleDots } = merge(state, delta(context, sibling), singleAttempt);
  const reason = exceededLimit(state, written, request, expiryTime(written, hinting.wallMs));
  if (reason !== undefined) return { kind: 'refused', reason };
  // Store even a write that was delayed past its own TTL: a lead must hold what it mints.
  const next = isExpired(sibling, expiryTime(written, hinting.wallMs))
    ? written
    : withoutExpired(written, hinting, singleAttempt);
  assert(hasDot(next.history, dot), 'a lead remembers the dot that it has minted');
  assert(serial >= minter.serial, 'a lead takes no actor serial back');
  const fields = stateFields(minter.digestKey, next, singleAttempt);
  const own = { actor: dot.actor, last: dot.counter };
  return {
    kind: 'led',
    outcome: 'minted',
    dots: [dot],
    writtenAtMs,
    packedTtl,
    hasSibling: hasSibling(next, request),
    context: prunedContext,
    row: nextRow(row, fields, own, nextSuspectSince(before, undefined, minter), minter, hinting),
    serial,
    doubleDots,
  };
}

function hasSibling({ siblings }: KeyState, { writeId, writtenAtMs }: Lead): boolean {
  return siblings.some((other) => other.writeId !== writeId && !isExpired(other, writtenAtMs));
}

/** Returns whether readers of the row see another value, or a delete, beside the one value that was merged into it. */
export function leavesSibling({ siblings }: KeyState, row: Row | undefined): boolean {
  const [write] = siblings;
  if (row === undefined || write === undefined || write.deleted || siblings.length > 1) return false;
  const outlines = outlineOf(row.state);
  return outlines.length > 1 && outlines.filter((each) => !isExpired(each, write.writtenAtMs)).length > 1;
}

/** Returns the single-attempt writes that a request names, together with those that the row marks. */
function withMarked(named: readonly WriteId[], row: Row | undefined, state: KeyState): WriteIds {
  const marked = idsInMask(state, row?.singleAttempt ?? '');
  return idsOf(marked.every((id) => id === named[0]) ? named : named.concat(marked));
}

/**
 * Returns the refusal for a write that exceeds a limit of the key, or exceeds it further. Expired values do
 * not count.
 */
function exceededLimit(
  before: KeyState,
  after: KeyState,
  request: Lead,
  nowMs: number,
): RefusalReason | undefined {
  if (hasTooManySiblings(before, after, request, nowMs)) return 'too_many_siblings';
  return isHistoryFull(before, after, request) ? 'history_full' : undefined;
}

/**
 * Recovering from a full history supersedes one more id, so there is a reserve. Under a plain Idempotency-Key only
 * deletes use it, and only its first half. Other puts leave its last quarter to deletes.
 */
function isHistoryFull(before: KeyState, after: KeyState, { keyed, deleted, context }: Lead): boolean {
  const isKeyed = keyed || context.marker?.isSequenced === false;
  const used = (after.supersededIds.length - SUPERSEDED_IDS_MAX) / SUPERSEDED_IDS_RESERVE;
  // Even a write that supersedes nothing takes a place once it is replaced. A merge can leave no reserve to protect.
  if (isKeyed && used > 1 / 2 && used <= 1) return true;
  if (after.supersededIds.length <= before.supersededIds.length) return false;
  return isKeyed ? used > (deleted ? 1 / 2 : 0) : used > (deleted ? 1 : 3 / 4);
}

function hasTooManySiblings(before: KeyState, after: KeyState, request: Lead, nowMs: number): boolean {
  const live = ({ siblings }: KeyState): readonly Sibling[] =>
    siblings.filter((sibling) => !isExpired(sibling, nowMs));
  // One body is always within the limit on bytes.
  if (after.siblings.length === 1 && request.siblingsMax > 0) return false;
  const [liveBefore, liveAfter] = [live(before), live(after)];
  if (liveAfter.length <= liveBefore.length) return false;
  if (liveAfter.length > request.siblingsMax) return true;
  // Every copy, repair and hint of the key carries all siblings, and each part of it rewrites the row.
  return bytesOf(liveAfter) > Math.max(bytesOf(liveBefore), SIBLINGS_BYTES_MAX);
}

/**
 * Removes outlived siblings, so that a key that is repeatedly put with a TTL does not grow. This replica may have
 * missed a touch, so it leaves a few values to the sweep, which asks the other replicas first (rule 41).
 */
function withoutExpired(state: KeyState, { wallMs }: Hinting, singleAttempt: WriteIds): KeyState {
  const outlived = wallMs === 0 ? [] : outlivedSiblings(state, wallMs);
  const bytes = outlived.reduce((sum, { body }) => sum + body.length + SIBLING_BYTES, 0);
  const isTooMuch = outlived.length > OUTLIVED_MAX && bytes > OUTLIVED_BYTES_MAX;
  const removed = isTooMuch ? outlived : outlived.filter(({ deleted }) => deleted);
  if (removed.length === 0) return state;
  return merge(state, { ...emptyState, history: stateOfOnly(removed).history }, singleAttempt).state;
}

const OUTLIVED_MAX = 4;
const OUTLIVED_BYTES_MAX = 32 * 1024;
/** Each sibling slows every later write of its key, so 32 empty ones are too much as well. */
const SIBLING_BYTES = 1024;

/** Returns whether the client may retry the write under the same write id. */
function isRetriable({ keyed, writeId }: Lead): boolean {
  return keyed || writeId.startsWith(SEQUENCED);
}

const bytesOf = (siblings: readonly Sibling[]): number =>
  siblings.reduce((sum, { body }) => sum + body.length, 0);

/**
 * Reconfirms a write that this replica led before a reap round and no longer holds (rule 8). An owner that
 * held the write must have seen it superseded, even if the id has since been pruned. The id is recorded as
 * superseded again, because the client will get an acknowledgement and may then read with a context that
 * names it. The request is refused if the write's fate is unknown: the row is gone, replaces a corrupt row,
 * or is a hint (which is deleted on delivery).
 */
function reconfirm(
  row: Row | undefined,
  state: KeyState,
  { writeId, writtenAtMs, reconfirms }: Lead,
  minter: Minter,
  { hintSlots }: Hinting,
  context: Context | undefined,
): LeadResult {
  // A row that never saw the write is on another disk, or on an older copy. (After the round has ended, a
  // pruned row looks the same.)
  const hasSeen = reconfirms.some((dot) => hasDot(state.history, dot));
  if (row === undefined || row.suspectSince !== undefined || hintSlots !== 0 || !hasSeen)
    return { kind: 'refused', reason: 'not_owner' };
  const singleAttempt = idsOf(idsInMask(state, row.singleAttempt));
  const { state: next } = merge(state, { ...emptyState, supersededIds: [writeId] }, singleAttempt);
  return {
    kind: 'led',
    outcome: 'closed',
    dots: [],
    writtenAtMs,
    context,
    row: { ...row, ...stateFields(minter.digestKey, next, singleAttempt), changedIn: minter.epoch },
    serial: minter.serial,
    doubleDots: 0,
  };
}

/**
 * Returns the result for a write that this replica already knows, or whose Idempotency-Key or sequence number
 * is used up.
 */
function knownWrite(state: KeyState, request: Lead, serial: number): LeadResult | undefined {
  const { writeId, keyed, reconfirms } = request;
  const used =
    reconfirms.length === 0 && !keyed && isRetriable(request) ? usedSequence(state, request) : undefined;
  if (used === 'sequence_passed') return { kind: 'refused', reason: used };
  const held = findWrite(state, writeId);
  if (held !== undefined) {
    const { dots, writtenAtMs, packedTtl } = held;
    return {
      kind: 'led',
      outcome: 'held',
      dots,
      hasSibling: hasSibling(state, request),
      writtenAtMs,
      packedTtl,
      serial,
      doubleDots: 0,
    };
  }
  const marked = usedMarker(state, request.context);
  // `reconfirm` must not supersede an attempt at a replace that only another lead has stored.
  const isReplayed = marked === 'replayed' || (marked !== undefined && reconfirms.length > 0);
  // A client has read this write and deleted it, and now a retry arrives. No history covers a new dot, so minting one
  // would bring the value back. The coordinator replicates this state instead (rule 22).
  if (isAmong(state.supersededIds, writeId) || isReplayed) {
    const { writtenAtMs } = request;
    return { kind: 'led', outcome: 'closed', dots: [], writtenAtMs, serial, doubleDots: 0 };
  }
  const reason = keyed && reconfirms.length === 0 ? reusedKey(state, writeId) : (used ?? marked);
  return reason && { kind: 'refused', reason };
}

/**
 * Returns the next dot. The row's own actor is continued only if this boot created it and neither the row's
 * history nor the client's context has a higher counter than the row last issued. Otherwise a new actor
 * starts at counter 1, so a row that was lost, restored, handed off or copied can never repeat a dot (rule
 * 4). A suspect row needs no special case: it lost the corrupt row's actor along with everything else, and
 * has issued every dot of its own actor.
 */
export function mint(
  row: Row | undefined,
  state: KeyState,
  contextHistory: History,
  minter: Minter,
): { dot: Dot; serial: number } {
  const own = row?.own;
  // A row that is put back from an older copy says 5, although 6 was issued. The replicas that have seen 6 replaced would
  // drop the next write as superseded.
  const canContinue =
    row !== undefined &&
    own !== undefined &&
    isActorOf(own.actor, minter.node, minter.boot) &&
    lastCounter(state.history, own.actor) === own.last &&
    lastCounter(contextHistory, own.actor) <= own.last;
  if (canContinue) return { dot: { actor: own.actor, counter: own.last + 1 }, serial: minter.serial };
  const serial = minter.serial + 1;
  return { dot: { actor: makeActor(minter.node, minter.boot, serial), counter: 1 }, serial };
}

/**
 * Derives a dot from the write id. A fallback forgets a write once its hint is delivered, and a retrying
 * client may have it lead that write any number of times. Each time the write gets the same dot, which no
 * other write of the key can have. The actor belongs to no boot, so it is never continued.
 */
function derivedDot(writeId: WriteId, { node, digestKey }: Minter): Dot {
  const hash = siphash(
    digestKey,
    Uint8Array.from(writeId, (c) => c.charCodeAt(0)),
  );
  const boot = Array.from(hash.subarray(0, 11), (byte) => BASE64URL[byte & 63]).join('');
  return { actor: makeActor(node, boot, 0), counter: 1 };
}

/**
 * The most derived dots in one hint. Each adds an actor to the key's history, and so to its contexts, until
 * the next reap round. Further writes to a long-held hint share an ordinary actor.
 */
const DERIVED_DOTS_MAX = 4;
const countDerivedDots = ({ actors }: History) => actors.filter((actor) => actor.endsWith('.0')).length;

const BASE64URL = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';

export type MergeResult =
  /** The row to store; undefined when nothing changed. */
  | { readonly kind: 'merged'; readonly row?: Row; readonly doubleDots: number }
  /**
   * The merged state is empty and not suspect, so no row remains: for example, no owner had the key of a
   * corrupt row.
   */
  | { readonly kind: 'vacant' }
  /** The part depends on earlier parts that have not arrived. */
  | { readonly kind: 'incomplete' }
  /** A write has more dots than attempts can produce. Such a row could be encoded, but never decoded. */
  | { readonly kind: 'overfull' }
  /**
   * The state holds a dot of this boot that this process never issued: another process runs under our
   * identity.
   */
  | { readonly kind: 'clone' };

/**
 * Merges a state, or one part of it, into a row. Replication, hinted handoff, repair and refill all end here.
 * If `othersReadMs` is given, the incoming state includes everything that every other owner had at that time
 * or later; see {@link nextSuspectSince}.
 */
export function mergeInto(
  before: StoredRow,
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
  const singleAttemptIds = withMarked(singleAttempt, row, state);
  const merged = merge(state, incoming, singleAttemptIds);
  if (merged.state.siblings.some(({ dots }) => dots.length > DOTS_PER_WRITE_MAX)) {
    return { kind: 'overfull' };
  }
  const suspectSince = nextSuspectSince(before, othersReadMs, minter);
  assert(before !== 'corrupt' || suspectSince !== undefined, 'a row that replaces a corrupt one is suspect');
  // A suspect row stays even if it is empty. Without it, this owner would count towards "not found" for a value that it lost.
  if (isEmptyState(merged.state) && suspectSince === undefined) return { kind: 'vacant' };
  const kept = withoutExpired(merged.state, hinting, singleAttemptIds);
  assert(kept.history.actors.length >= state.history.actors.length, 'a merge forgets no actor');
  const encoded = kept === part.state ? part.encoded : undefined;
  const fields = stateFields(minter.digestKey, kept, singleAttemptIds, encoded);
  const next = nextRow(row, fields, row?.own, suspectSince, minter, hinting);
  if (row !== undefined && sameRow(row, next) && hasSameBodies(state, kept))
    return { kind: 'merged', doubleDots: merged.doubleDots };
  return { kind: 'merged', row: next, doubleDots: merged.doubleDots };
}

/** Of two states with one digest. A merge keeps the stored body, unless that is damaged and it has an intact one. */
function hasSameBodies(stored: KeyState, merged: KeyState): boolean {
  return merged.siblings.every(({ body }, i) => body === stored.siblings[i]?.body);
}

function isClone(row: Row | undefined, incoming: KeyState, minter: Minter): boolean {
  return incoming.history.actors.some((actor) => {
    if (!isActorOf(actor, minter.node, minter.boot)) return false;
    if (Number.parseInt(actor.slice(actor.lastIndexOf('.') + 1), 36) > minter.serial) return true;
    return row?.own?.actor === actor && lastCounter(incoming.history, actor) > row.own.last;
  });
}

/**
 * Returns the row's next `suspectSince`; undefined if the row is authoritative.
 *
 * A row that replaces a corrupt one may lack writes that this replica had acknowledged, so it is suspect.
 * Merging the states of all other owners repairs it, but not at once: a write that was acknowledged here
 * before the corruption may still be in flight to the owner that completes its quorum. The other owners must
 * therefore be read after any such write has ended. The write began before the corruption, and its
 * coordinator counts no acknowledgement after the deadline, at most TIMEOUT_MS_MAX later. From then on, every
 * owner whose acknowledgement counted has the write and returns it to a read. (CLOCK_ERROR_MS covers the
 * drift between two clocks in that time. Owners also refuse late requests, but the argument does not rely on
 * that.)
 *
 * The repaired row may still lack a write whose other copy is an undelivered hint. That is allowed: strict
 * quorums count only owners, and sloppy quorums promise no more until hints are delivered. The wait starts at
 * the first write after the corruption, and starts again after a restart, because monotonic clocks of
 * different boots cannot be compared.
 */
function nextSuspectSince(
  before: StoredRow,
  othersReadMs: number | undefined,
  { boot, monoMs }: Minter,
): Row['suspectSince'] {
  const since = before === 'corrupt' ? undefined : before?.suspectSince;
  if (before !== 'corrupt' && since === undefined) return undefined;
  if (since?.boot !== boot) return { boot, monoMs: Math.floor(monoMs) };
  const isRepaired = othersReadMs !== undefined && othersReadMs > since.monoMs + IN_FLIGHT_MS_MAX;
  return isRepaired ? undefined : since;
}

/** The time after which no request that began earlier can still be in flight. */
export const IN_FLIGHT_MS_MAX = TIMEOUT_MS_MAX + CLOCK_ERROR_MS;

export function sameRow(a: Row, b: Row): boolean {
  return (
    a.digest === b.digest &&
    a.singleAttempt === b.singleAttempt &&
    a.suspectSince?.boot === b.suspectSince?.boot &&
    a.suspectSince?.monoMs === b.suspectSince?.monoMs &&
    a.hintSlots === b.hintSlots
  );
}

/** Returns the row that replaces `row`. */
export function nextRow(
  row: Row | undefined,
  { state, digest, singleAttempt }: StateFields,
  own: Row['own'],
  suspectSince: Row['suspectSince'],
  { epoch }: Minter,
  hinting: Hinting,
): Row {
  const { hintSlots, covered, hintedAtMs } = hintFields(row, hinting);
  return {
    state,
    digest,
    own,
    singleAttempt,
    suspectSince,
    changedIn: epoch,
    hintSlots,
    covered,
    hintedAtMs,
  };
}

/**
 * Returns a row's hint fields. A hint accumulates the target slots of all its writes, and keeps the age of
 * the oldest.
 */
function hintFields(
  row: Row | undefined,
  { hintSlots, wallMs }: Hinting,
): Pick<Row, 'hintSlots' | 'covered' | 'hintedAtMs'> {
  if (hintSlots === 0) return NO_HINT_FIELDS;
  return {
    // A write for A's slot is followed by one for B's. With only the last slot, the hint would be deleted before A has it.
    hintSlots: (row?.hintSlots ?? 0) | hintSlots,
    // A target that has acknowledged the old state would otherwise never be sent this write.
    covered: [],
    hintedAtMs: row?.hintedAtMs || Math.max(0, Math.floor(wallMs)),
  };
}

export const NO_HINT_FIELDS = { hintSlots: 0, covered: [], hintedAtMs: 0 };
