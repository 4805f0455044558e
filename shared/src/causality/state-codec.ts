import { decodedTtl } from './ttl.ts';
import { assert } from '../assert.ts';
import { DecodeError, Reader, Writer } from '../codec/bytes.ts';
import { type SipKey, siphash } from '../hash/siphash.ts';
import { BODY_BYTES_MAX, DOTS_PER_WRITE_MAX } from '../protocol/limits.ts';
import { compareDots, type Dot } from './dot.ts';
import { hasDot, type History, readHistory, writeHistory } from './history.ts';
import {
  type PruneMark,
  isAmong,
  type KeyState,
  type Sibling,
  WRITE_ID_BYTES,
  type WriteId,
} from './key-state.ts';

/**
 * The canonical encoding of a key state: equal states have equal bytes, on the wire and on disk.
 *
 *     version  history  superseded ids  prune mark?  sibling heads (id, flags, dots, time, TTL?, check, length)  bodies
 *     '------------------------------------ head, which the digest covers -------------------------------------'
 *
 * The digest needs no bodies, because the heads carry their checksums. A replica forwards bodies without
 * parsing them.
 */
const UNPRUNED = 1;
const PRUNED = 2;
const DELETED = 1;
const EXPIRES = 2;

const writer = new Writer(4096);

export function encodeState(state: KeyState): Uint8Array {
  writer.reset();
  writeHead(state);
  return withBodies(state);
}

/** Returns a state's bytes and its {@link digestOf}, encoding the head only once. */
export function encodeWithDigest(
  key: SipKey,
  state: KeyState,
): { readonly bytes: Uint8Array; readonly digest: Uint8Array } {
  const digest = digestOf(key, state);
  return { bytes: withBodies(state), digest };
}

/** Appends the bodies to the head that is already in the writer. */
function withBodies(state: KeyState): Uint8Array {
  const { siblings } = state;
  for (let i = 0; i < siblings.length - 1; i++) writer.bytes((siblings[i] as Sibling).body);
  return writer.finishWith(siblings.at(-1)?.body ?? NO_BODY);
}

/**
 * Returns the keyed 128-bit digest by which replicas compare states. It excludes local data (own actor,
 * single-attempt marks).
 */
export function digestOf(key: SipKey, state: KeyState): Uint8Array {
  writer.reset();
  writeHead(state);
  return siphash(key, writer.view());
}

/** Returns the {@link digestOf} a state from `bytes`, its encoding, without encoding it again. */
export function digestOfEncoded(key: SipKey, state: KeyState, bytes: Uint8Array): Uint8Array {
  let headBytes = bytes.length;
  for (const { body } of state.siblings) headBytes -= body.length;
  return siphash(key, bytes, 0, headBytes);
}

/** Bodies are views into `bytes`. Throws {@link DecodeError} unless `bytes` is the canonical encoding of a valid state. */
export function decodeState(bytes: Uint8Array): KeyState {
  const reader = new Reader(bytes);
  const version = reader.u8();
  if (version !== UNPRUNED && version !== PRUNED) throw new DecodeError('unknown key state version');
  const history = readHistory(reader);
  const supersededIds = readIds(reader);
  const pruned = version === PRUNED ? readPruneMark(reader, supersededIds) : undefined;
  const bodyLengths = new Array<number>(reader.count(WRITE_ID_BYTES + 8));
  const siblings = readHeads(reader, history, supersededIds, bodyLengths);
  for (let i = 0; i < siblings.length; i++)
    (siblings[i] as Head).body = reader.bytes(bodyLengths[i] as number);
  reader.finish();
  return { siblings, history, supersededIds, pruned };
}

/** What a sibling's head says about its value. The bodies end the encoding, in the order of the heads. */
export type SiblingOutline = Pick<Sibling, 'deleted' | 'writtenAtMs' | 'packedTtl'> & {
  readonly bodyBytes: number;
};

/** Reads only that of a state that is known to be valid. It builds no strings, and so is cheap enough for every write. */
export function outlineOf(bytes: Uint8Array): readonly SiblingOutline[] {
  const reader = new Reader(bytes);
  const version = reader.u8();
  for (let actors = reader.varint(); actors > 0; actors--) {
    reader.skip(reader.varint());
    skipVarints(reader, 2 * reader.varint());
  }
  reader.skip(reader.varint() * WRITE_ID_BYTES);
  if (version === PRUNED) {
    reader.varint();
    skipVarints(reader, reader.varint());
  }
  const outlines = new Array<SiblingOutline>(reader.count(WRITE_ID_BYTES));
  for (let i = 0; i < outlines.length; i++) {
    reader.skip(WRITE_ID_BYTES);
    const flags = reader.u8();
    skipVarints(reader, 2 * reader.varint());
    const writtenAtMs = reader.varint();
    const packedTtl = (flags & EXPIRES) !== 0 ? decodedTtl(reader.varint()) : undefined;
    reader.skip(4);
    outlines[i] = { deleted: (flags & DELETED) !== 0, writtenAtMs, packedTtl, bodyBytes: reader.count(1) };
  }
  return outlines;
}

function skipVarints(reader: Reader, count: number): void {
  for (let left = count; left > 0; left--) reader.varint();
}

/** Returns the size of the encoding without the bodies. */
export function headSize(state: KeyState): number {
  writer.reset();
  writeHead(state);
  return writer.size;
}

function writeHead(state: KeyState): void {
  writer.u8(state.pruned === undefined ? UNPRUNED : PRUNED);
  writeHistory(writer, state.history);
  writer.varint(state.supersededIds.length);
  for (const writeId of state.supersededIds) writer.latin1(writeId);
  if (state.pruned !== undefined) writePruneMark(state.pruned, state.supersededIds);
  writer.varint(state.siblings.length);
  for (const sibling of state.siblings) writeSiblingHead(sibling, state.history);
}

/** Encodes each aged id as the number of superseded ids skipped since the previous one. */
function writePruneMark({ at, agedIds }: PruneMark, supersededIds: readonly WriteId[]): void {
  writer.varint(at);
  writer.varint(agedIds.length);
  let next = 0;
  for (const writeId of agedIds) {
    const i = supersededIds.indexOf(writeId, next);
    assert(i >= 0, 'every aged id is a superseded id');
    writer.varint(i - next);
    next = i + 1;
  }
}

function readPruneMark(reader: Reader, supersededIds: readonly WriteId[]): PruneMark {
  const at = reader.varint();
  const n = reader.count(1, supersededIds.length);
  const agedIds: WriteId[] = [];
  let next = 0;
  for (let i = 0; i < n; i++) {
    next += reader.varint();
    const writeId = supersededIds[next++];
    if (writeId === undefined) throw new DecodeError('a pruned id that is not superseded');
    agedIds.push(writeId);
  }
  return { at, agedIds };
}

function writeSiblingHead(sibling: Sibling, history: History): void {
  writer.latin1(sibling.writeId);
  const { packedTtl } = sibling;
  writer.u8((sibling.deleted ? DELETED : 0) + (packedTtl === undefined ? 0 : EXPIRES));
  writer.varint(sibling.dots.length);
  for (const dot of sibling.dots) {
    writer.varint(history.actors.indexOf(dot.actor));
    writer.varint(dot.counter);
  }
  writer.varint(sibling.writtenAtMs);
  if (packedTtl !== undefined) writer.varint(packedTtl);
  writer.u32(sibling.check);
  writer.varint(sibling.body.length);
}

function readIds(reader: Reader): readonly WriteId[] {
  const n = reader.count(WRITE_ID_BYTES);
  const ids: WriteId[] = [];
  for (let i = 0; i < n; i++) {
    const writeId = reader.latin1(WRITE_ID_BYTES);
    if (i > 0 && writeId <= (ids[i - 1] as WriteId)) throw new DecodeError('write-ids out of order');
    ids.push(writeId);
  }
  return ids;
}

/** A sibling whose body has not been read yet: all bodies follow all heads. */
type Head = Omit<Sibling, 'body'> & { body: Uint8Array };
const NO_BODY = new Uint8Array(0);

/** Reads as many heads as `bodyLengths` has room for, and fills it. */
function readHeads(
  reader: Reader,
  history: History,
  supersededIds: readonly WriteId[],
  bodyLengths: number[],
): readonly Head[] {
  const heads = new Array<Head>(bodyLengths.length);
  for (let i = 0; i < heads.length; i++) {
    const writeId = reader.latin1(WRITE_ID_BYTES);
    if (i > 0 && writeId <= (heads[i - 1] as Head).writeId) throw new DecodeError('write-ids out of order');
    if (isAmong(supersededIds, writeId)) throw new DecodeError('a superseded write among the siblings');
    const flags = reader.u8();
    if (flags > DELETED + EXPIRES) throw new DecodeError('unknown sibling flag');
    const dots = readDots(reader, history);
    const writtenAtMs = reader.varint();
    const packedTtl = (flags & EXPIRES) !== 0 ? decodedTtl(reader.varint()) : undefined;
    if (packedTtl === 0) throw new DecodeError('a TTL of zero');
    const check = reader.u32();
    bodyLengths[i] = reader.count(1, BODY_BYTES_MAX);
    const deleted = (flags & DELETED) !== 0;
    heads[i] = { writeId, dots, deleted, writtenAtMs, packedTtl, check, body: NO_BODY };
  }
  return heads;
}

function readDots(reader: Reader, history: History): readonly Dot[] {
  const n = reader.count(2, DOTS_PER_WRITE_MAX);
  if (n === 0) throw new DecodeError('a sibling without a dot');
  const dots = new Array<Dot>(n);
  for (let i = 0; i < n; i++) {
    const actor = history.actors[reader.varint()];
    if (actor === undefined) throw new DecodeError('a dot of an actor outside the history');
    const dot = { actor, counter: reader.varint() };
    if (!hasDot(history, dot)) throw new DecodeError('a sibling whose dot is not in the history');
    if (i > 0 && compareDots(dots[i - 1] as Dot, dot) >= 0) throw new DecodeError('dots out of order');
    dots[i] = dot;
  }
  return dots;
}
