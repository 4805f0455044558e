import { assert } from '../assert.ts';
import type { Reader, Writer } from '../codec/bytes.ts';
import { bool, id, list, optional, struct, varint } from '../codec/schema.ts';
import { CONTEXT_BYTES_MAX, SIBLINGS_MAX } from '../protocol/limits.ts';
import { type SupersededIds, compact, isSuperseded, sortedIds } from './superseded-ids.ts';
import type { Dot } from './dot.ts';
import {
  intersection,
  covers,
  emptyHistory,
  type History,
  historyBytes,
  historyOf,
  readHistory,
  union,
  writeHistory,
} from './history.ts';
import { knowsWrite, type KeyState, stateOfOnly, type Sibling } from './key-state.ts';
import { WRITE_ID_BYTES, type WriteId } from './write-id.ts';

/**
 * What a client has seen of one key (design principle 4). A get returns the history of everything it showed.
 * A put returns the context that the client sent plus the new write, never the replica's history: if a
 * context covered siblings that the client has not seen, its next put would destroy them.
 */
export interface Context {
  readonly history: History;
  /**
   * The writes seen, current or superseded. A put with this context records the ids of those that may have a
   * duplicate attempt.
   */
  readonly writes: readonly SeenWrite[];
  /**
   * The client's own write, if it was superseded before the put returned. Only its id is recorded: the client
   * has not seen the write that superseded it, so the context must not cover the dots that died with it.
   */
  readonly superseded?: WriteId | undefined;
  /**
   * The epoch in which the context was issued. Dots that a later reap round pruned do not count as missing
   * (rule 9).
   */
  readonly epoch?: number | undefined;
  /** The cluster generation that `epoch` belongs to: a re-founded cluster counts its own epochs. */
  readonly generation?: string | undefined;
  /** Set when the context covers less than the client has seen: see {@link isTruncated}. */
  readonly truncated?: true | undefined;
  /** Only in the context that a coordinator has read for a retryable replace. No client receives it. */
  readonly marker?: Marker | undefined;
}

/**
 * The id that a replace derives from its Idempotency-Key. Each attempt has a write id of its own, and records this one
 * as superseded, so that replicas recognise the other attempts (rule 43).
 */
export interface Marker {
  readonly writeId: WriteId;
  readonly isSequenced: boolean;
}

export interface SeenWrite {
  readonly writeId: WriteId;
  readonly singleAttempt: boolean;
}

export const emptyContext: Context = { history: emptyHistory, writes: [] };

/**
 * Returns the context of a read. It includes the superseded ids. Otherwise a replica that holds a second dot
 * of a superseded write, and receives the client's next put before the superseding write, would show both.
 */
export function contextOf(state: KeyState, singleAttempt: ReadonlySet<WriteId>): Context {
  const { siblings, history, supersededIds } = state;
  return bounded(
    history,
    supersededIds,
    seenOf(siblings, singleAttempt),
    () => stateOfOnly(siblings).history,
  );
}

/**
 * Returns the context of a response that shows only these siblings. It must not cover writes that a hidden
 * sibling superseded (`parts.ts` explains why), so it is truncated to the dots of the siblings shown.
 */
export function contextOfSome(siblings: readonly Sibling[], full: Context): Context {
  const writes = seenOf(siblings, new Set(singleAttemptWrites(full)));
  return { ...full, history: stateOfOnly(siblings).history, writes, truncated: true };
}

function seenOf(siblings: readonly Sibling[], singleAttempt: ReadonlySet<WriteId>): readonly SeenWrite[] {
  return siblings.map(({ writeId }) => ({ writeId, singleAttempt: singleAttempt.has(writeId) }));
}

/**
 * Returns the context for a put's response: the context that was sent, plus the write itself. All writes in
 * the sent context are now superseded, and the ids of single-attempt writes among them are dropped.
 */
export function contextWith(
  sent: Context,
  writeId: WriteId,
  dots: readonly Dot[],
  singleAttempt: boolean,
): Context {
  const own = historyOf(dots);
  const history = union(sent.history, own);
  const supersededIds = sent.truncated === true ? [] : idsSupersededBy(sent, writeId);
  const context = bounded(history, supersededIds, [{ writeId, singleAttempt }], () =>
    dots.length > 0 ? own : history,
  );
  return sent.truncated === true ? { ...context, truncated: true } : context;
}

/** Returns the ids that a write with this context adds to the key's superseded ids. */
function idsSupersededBy({ writes, marker }: Context, writeId: WriteId): SupersededIds {
  const ids: WriteId[] = marker === undefined ? [] : [marker.writeId];
  for (const seen of writes) if (!seen.singleAttempt && seen.writeId !== writeId) ids.push(seen.writeId);
  return compact(sortedIds(ids));
}

/**
 * The most bytes of history and superseded ids in a context: about 35 ids, or 20 actors. With 8 siblings the
 * token then has at most 1,200 characters, so the response headers fit nginx's default limit of 4 KiB.
 */
export const PAST_BYTES_MAX = 640;
const SEEN_WRITE_BYTES = WRITE_ID_BYTES + 1;

/**
 * Builds a context within the size limit. It drops the superseded ids first, then the dots of superseded
 * writes.
 */
function bounded(
  history: History,
  supersededIds: SupersededIds,
  alive: readonly SeenWrite[],
  dotsOfAlive: () => History,
): Context {
  const bytes = historyBytes(history);
  if (supersededIds.length === 0 && bytes <= PAST_BYTES_MAX) return { history, writes: alive };
  if (bytes + supersededIds.length * SEEN_WRITE_BYTES <= PAST_BYTES_MAX)
    return {
      history,
      writes: [...supersededIds.map((writeId) => ({ writeId, singleAttempt: false })), ...alive],
    };
  const minimal = bytes > PAST_BYTES_MAX ? dotsOfAlive() : history;
  if (historyBytes(minimal) < bytes) return { history: minimal, writes: alive, truncated: true };
  return supersededIds.length > 0 ? { history, writes: alive, truncated: true } : { history, writes: alive };
}

/**
 * Returns whether the context may cover less than the client has seen. Only a replica that has seen all of
 * its dots may lead a put with it: that replica knows what those writes superseded, and the other replicas
 * receive its whole state.
 */
export function isTruncated({ truncated, writes }: Context): boolean {
  return truncated === true || writes.length >= LEGACY_TRUNCATION_WRITES;
}

/** Release 0.1 truncated contexts at this many ids, without marking them. */
const LEGACY_TRUNCATION_WRITES = 256;

/** Returns the context for a retried put that is already superseded: the sent context plus the write's id. */
export function contextOfSuperseded(sent: Context, writeId: WriteId): Context {
  return { ...contextWith(sent, writeId, [], false), superseded: writeId };
}

/**
 * Returns whether a state is at least as new as the context. This check keeps a session's reads monotonic.
 */
export function isAtLeast(state: KeyState, { history, superseded, epoch }: Context): boolean {
  const { pruned } = state;
  if (pruned !== undefined && epoch !== undefined && epoch < pruned.at) return true;
  return covers(state.history, history) && (superseded === undefined || hasHeardOf(state, superseded));
}

function hasHeardOf(state: KeyState, writeId: WriteId): boolean {
  return knowsWrite(state, writeId) || isSuperseded(state.supersededIds, writeId);
}

/**
 * Removes from a context whatever reap rounds have pruned from the state since the context was issued. Those
 * writes are dead on every replica, and a client that chains each put's context into the next would otherwise
 * keep reintroducing them.
 */
export function withoutPruned(context: Context, state: KeyState): Context {
  const { pruned } = state;
  if (pruned === undefined || context.epoch === undefined || context.epoch >= pruned.at) return context;
  const writes = context.writes.filter(({ writeId }) => knowsWrite(state, writeId));
  // When that round began, all owners had everything that the context omitted, so it no longer counts as
  // truncated.
  return { ...context, history: intersection(context.history, state.history), writes, truncated: undefined };
}

/**
 * Returns a put as a state to merge: one sibling, with the context's history plus the sibling's own dots.
 * Merging it on any replica, in any order, any number of times, gives the same result.
 */
export function delta(context: Context, sibling: Sibling): KeyState {
  return {
    siblings: [sibling],
    history: union(context.history, historyOf(sibling.dots)),
    supersededIds: idsSupersededBy(context, sibling.writeId),
  };
}

/** Returns the context's single-attempt writes, whose ids need not be recorded when they are superseded. */
export function singleAttemptWrites(context: Context): readonly WriteId[] {
  const { writes } = context;
  const first = writes[0];
  if (writes.length === 1 && first?.singleAttempt === true) return [first.writeId];
  return writes.filter((seen) => seen.singleAttempt).map((seen) => seen.writeId);
}

const SEEN_MAX = CONTEXT_BYTES_MAX / WRITE_ID_BYTES;
assert(
  4 * SIBLINGS_MAX + LEGACY_TRUNCATION_WRITES <= SEEN_MAX,
  'a context can cover the siblings written on four sides of a partition',
);
const seenWrite = struct({ writeId: id(WRITE_ID_BYTES), singleAttempt: bool });
const seenWrites = list(seenWrite, SEEN_MAX);

const supersededWrite = optional(id(WRITE_ID_BYTES));
const epochField = optional(varint);
const generationField = optional(id(16));

/** A final sentinel entry encodes `truncated`. Older releases read it as a harmless single-attempt write. */
const TRUNCATION_MARK: SeenWrite = { writeId: '\0'.repeat(WRITE_ID_BYTES), singleAttempt: true };

/** One of these follows the id of a marker. Older releases record that id as superseded, but do not check it. */
const AFTER_MARKER = `${'\0'.repeat(WRITE_ID_BYTES - 1)}k`;
const AFTER_SEQUENCED_MARKER = `${'\0'.repeat(WRITE_ID_BYTES - 1)}s`;

function entriesOf({ writes, marker, truncated }: Context): readonly SeenWrite[] {
  const entries =
    marker === undefined
      ? writes
      : [
          ...writes,
          { writeId: marker.writeId, singleAttempt: false },
          { writeId: marker.isSequenced ? AFTER_SEQUENCED_MARKER : AFTER_MARKER, singleAttempt: true },
        ];
  return truncated === true ? [...entries, TRUNCATION_MARK] : entries;
}

function withMarkerDecoded(context: Context): Context {
  const { writes } = context;
  const entry = writes.at(-2);
  const sentinel = writes.at(-1)?.writeId;
  const isSequenced = sentinel === AFTER_SEQUENCED_MARKER;
  if (entry === undefined || !(isSequenced || sentinel === AFTER_MARKER)) return context;
  return { ...context, writes: writes.slice(0, -2), marker: { writeId: entry.writeId, isSequenced } };
}

export const contextSchema = {
  write: (writer: Writer, context: Context): void => {
    writeHistory(writer, context.history);
    seenWrites.write(writer, entriesOf(context));
    supersededWrite.write(writer, context.superseded);
    epochField.write(writer, context.epoch);
    generationField.write(writer, context.generation);
  },
  read: (reader: Reader): Context => {
    const history = readHistory(reader);
    const writes = seenWrites.read(reader);
    const superseded = supersededWrite.read(reader);
    const context = {
      history,
      writes,
      superseded,
      epoch: epochField.read(reader),
      generation: generationField.read(reader),
    };
    const last = writes.at(-1);
    const isMarked = last?.singleAttempt === true && last.writeId === TRUNCATION_MARK.writeId;
    return withMarkerDecoded(
      isMarked ? { ...context, writes: writes.slice(0, -1), truncated: true } : context,
    );
  },
  layout: `context(history,${seenWrites.layout},${supersededWrite.layout},${epochField.layout},${generationField.layout})`,
};

/** Returns the context as a client receives it: with the epoch and generation of its issue (rule 9). */
export function issuedIn(context: Context, epoch: number, generation: string): Context {
  const { history, writes, superseded, truncated } = context;
  return { history, writes, superseded, epoch, generation, truncated };
}
