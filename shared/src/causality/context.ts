import { assert } from '../assert.ts';
import type { Reader, Writer } from '../codec/bytes.ts';
import { bool, id, list, optional, struct, varint } from '../codec/schema.ts';
import { CONTEXT_BYTES_MAX, SIBLINGS_MAX } from '../protocol/limits.ts';
import { type Closed, compact, isClosed, sortedIds } from './superseded-ids.ts';
import type { Dot } from './dot.ts';
import {
  common,
  covers,
  emptyHistory,
  type History,
  historyBytes,
  historyOf,
  readHistory,
  union,
  writeHistory,
} from './history.ts';
import { knows, type KeyState, only, type Sibling } from './key-state.ts';
import { WRITE_ID_BYTES, type WriteId } from './write-id.ts';

/**
 * What a client has seen of one key (law 4). A get hands out the history of everything it returned, a put what the
 * client sent plus its own write, never the replica's history: a context that covers siblings its holder was not
 * shown would destroy them with the next put.
 */
export interface Context {
  readonly history: History;
  /** The writes seen, alive or closed; a put sent with this context closes those that may have a twin. */
  readonly writes: readonly SeenWrite[];
  /**
   * A write of its holder's that was superseded before its put was answered. It has no dot here: what superseded it was not
   * shown, and the dots that died with it must not be covered. Only its id says that the holder knows of it.
   */
  readonly superseded?: WriteId | undefined;
  /**
   * The epoch in which a client was given it: what a reap round that began later took away is not missed (protocol.md,
   * rule 9).
   */
  readonly epoch?: number | undefined;
  /** Whose epoch that is: a cluster that is founded anew counts its own. */
  readonly incarnation?: string | undefined;
  /** It names less than its holder has seen: see {@link isCut}. */
  readonly cut?: true | undefined;
}

export interface SeenWrite {
  readonly writeId: WriteId;
  readonly singleAttempt: boolean;
}

export const emptyContext: Context = { history: emptyHistory, writes: [] };

/**
 * The context of a read. It names closed writes too: otherwise a replica that holds the second dot of a closed write, and
 * receives the next put before the write that closed it, would show both.
 */
export function contextOf(state: KeyState, singleAttempt: ReadonlySet<WriteId>): Context {
  const { siblings, history, closed } = state;
  return bounded(history, closed, seenOf(siblings, singleAttempt), () => only(siblings).history);
}

/**
 * The context of a response that shows only these siblings. It must not cover what a hidden sibling superseded
 * (`parts.ts` says why), so it names none of the past, and is cut.
 */
export function contextOfSome(siblings: readonly Sibling[], whole: Context): Context {
  const writes = seenOf(siblings, new Set(soleWrites(whole)));
  return { ...whole, history: only(siblings).history, writes, cut: true };
}

function seenOf(siblings: readonly Sibling[], singleAttempt: ReadonlySet<WriteId>): readonly SeenWrite[] {
  return siblings.map(({ writeId }) => ({ writeId, singleAttempt: singleAttempt.has(writeId) }));
}

/**
 * What a put returns: the context that it was sent with, and the write itself. Everything that the context named is
 * superseded by now, and a sole write that is gone has nothing to close.
 */
export function contextWith(
  sent: Context,
  writeId: WriteId,
  dots: readonly Dot[],
  singleAttempt: boolean,
): Context {
  const own = historyOf(dots);
  const history = union(sent.history, own);
  const closed = sent.cut === true ? [] : closedBy(sent, writeId);
  const context = bounded(history, closed, [{ writeId, singleAttempt }], () =>
    dots.length > 0 ? own : history,
  );
  return sent.cut === true ? { ...context, cut: true } : context;
}

/** The ids that a write with this context closes. */
function closedBy({ writes }: Context, writeId: WriteId): Closed {
  const closed = writes.filter((seen) => !seen.singleAttempt && seen.writeId !== writeId);
  return compact(sortedIds(closed.map((seen) => seen.writeId)));
}

/**
 * Bytes of history and closed ids in a context: about 35 ids, or 20 actors. With 8 siblings the token is then at most
 * 1,200 characters, and the head of a response fits the 4 KiB that nginx allows by default.
 */
export const PAST_BYTES_MAX = 640;
const SEEN_WRITE_BYTES = WRITE_ID_BYTES + 1;

/** Leaves out the closed ids when the past is too large, and then the dots of dead writes too. */
function bounded(
  history: History,
  closed: Closed,
  alive: readonly SeenWrite[],
  dotsOfAlive: () => History,
): Context {
  const bytes = historyBytes(history);
  if (bytes + closed.length * SEEN_WRITE_BYTES <= PAST_BYTES_MAX)
    return { history, writes: [...closed.map((writeId) => ({ writeId, singleAttempt: false })), ...alive] };
  const least = bytes > PAST_BYTES_MAX ? dotsOfAlive() : history;
  if (historyBytes(least) < bytes) return { history: least, writes: alive, cut: true };
  return closed.length > 0 ? { history, writes: alive, cut: true } : { history, writes: alive };
}

/**
 * Whether the context may name less than its holder has seen. Only a replica that has seen all its dots leads a put with
 * it: that replica knows what these writes superseded, and the other replicas receive its whole state.
 */
export function isCut({ cut, writes }: Context): boolean {
  return cut === true || writes.length >= WRITES_OF_CUT_CONTEXT;
}

/** Contexts of release 0.1 have no mark: they were cut at this many ids. */
const WRITES_OF_CUT_CONTEXT = 256;

/** What a put returns that was superseded before its retry: what the client sent, and the name of its write. */
export function contextOfSuperseded(sent: Context, writeId: WriteId): Context {
  return { ...contextWith(sent, writeId, [], false), superseded: writeId };
}

/** Whether a state is at least as new as what the context's holder has seen: a session's reads never go back. */
export function isAtLeast(state: KeyState, { history, superseded, epoch }: Context): boolean {
  const { folded } = state;
  if (folded !== undefined && epoch !== undefined && epoch < folded.at) return true;
  return covers(state.history, history) && (superseded === undefined || hasHeardOf(state, superseded));
}

function hasHeardOf(state: KeyState, writeId: WriteId): boolean {
  return knows(state, writeId) || isClosed(state.closed, writeId);
}

/**
 * What is left of a context where reap rounds have been since it was given: what a replica has forgotten is dead everywhere, and a
 * client that writes on and on with the context of its last write would bring its name back each time.
 */
export function remembered(context: Context, state: KeyState): Context {
  const { folded } = state;
  if (folded === undefined || context.epoch === undefined || context.epoch >= folded.at) return context;
  const writes = context.writes.filter(({ writeId }) => knows(state, writeId));
  // All owners had everything that the context left out when that round began, so it need not stay cut.
  return { ...context, history: common(context.history, state.history), writes, cut: undefined };
}

/**
 * A put as a state to merge: one sibling and the history of its context plus its own dots. Merging it anywhere, in
 * any order, any number of times, gives the same result.
 */
export function delta(context: Context, sibling: Sibling): KeyState {
  return {
    siblings: [sibling],
    history: union(context.history, historyOf(sibling.dots)),
    closed: closedBy(context, sibling.writeId),
  };
}

/** The writes of a context that need no closing. */
export function soleWrites(context: Context): readonly WriteId[] {
  return context.writes.filter((seen) => seen.singleAttempt).map((seen) => seen.writeId);
}

const SEEN_MAX = CONTEXT_BYTES_MAX / WRITE_ID_BYTES;
assert(
  4 * SIBLINGS_MAX + WRITES_OF_CUT_CONTEXT <= SEEN_MAX,
  'what four sides of a partition have written can be replaced',
);
const seenWrites = list(struct({ writeId: id(WRITE_ID_BYTES), singleAttempt: bool }), SEEN_MAX);

const supersededWrite = optional(id(WRITE_ID_BYTES));
const givenIn = optional(varint);
const givenBy = optional(id(16));

/** The encoding has no field for `cut`, so a last entry says it. Older releases take it for a write that needs no closing. */
const CUT: SeenWrite = { writeId: '\0'.repeat(WRITE_ID_BYTES), singleAttempt: true };

export const contextSchema = {
  write: (writer: Writer, context: Context): void => {
    writeHistory(writer, context.history);
    seenWrites.write(writer, context.cut === true ? [...context.writes, CUT] : context.writes);
    supersededWrite.write(writer, context.superseded);
    givenIn.write(writer, context.epoch);
    givenBy.write(writer, context.incarnation);
  },
  read: (reader: Reader): Context => {
    const history = readHistory(reader);
    const writes = seenWrites.read(reader);
    const superseded = supersededWrite.read(reader);
    const context = {
      history,
      writes,
      superseded,
      epoch: givenIn.read(reader),
      incarnation: givenBy.read(reader),
    };
    const last = writes.at(-1);
    const isMarked = last?.singleAttempt === true && last.writeId === CUT.writeId;
    return isMarked ? { ...context, writes: writes.slice(0, -1), cut: true } : context;
  },
  layout: `context(history,${seenWrites.layout},${supersededWrite.layout},${givenIn.layout},${givenBy.layout})`,
};
