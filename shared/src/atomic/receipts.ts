import { DecodeError, latin1, Writer } from '../codec/bytes.ts';
import type { Revision } from './revision.ts';

/**
 * The record of a writer's last operation on an atomic key, from which a retry is answered (rule 29). Receipts
 * are part of the value, so they are chosen or lost together with the operation that they record.
 *
 * They have a fixed width, so that a lead searches and copies them without decoding:
 *
 *     writer (8)  time (6)  sequence (6)  fingerprint (4)  revision (4 + 5)  tag (8)  flags  counter (7)
 */
export interface Receipt {
  readonly writer: string;
  /**
   * When the operation ran, by the value's own clock (`RegisterValue.clockMs`). A receipt with a short lifetime is
   * backdated, so that every release drops it at the right time.
   */
  readonly clockMs: number;
  readonly sequence: number;
  readonly fingerprint: string;
  /** Set if the operation was refused. `tag` is then that of the value it found, and `counter` the detail. */
  readonly refusal: Refusal | undefined;
  readonly revision: Revision;
  readonly tag: string;
  /** The key had a live value before the operation. */
  readonly existed: boolean;
  /** The result of a patch's first increment, or the time of expiry that a touch set. */
  readonly counter: number | undefined;
}

export const REFUSALS = [
  undefined,
  'precondition_failed',
  'wrong_type',
  'out_of_range',
  'value_too_large',
] as const;
export type Refusal = NonNullable<(typeof REFUSALS)[number]>;

export const WRITER_BYTES = 8;
export const FINGERPRINT_BYTES = 4;
export const RECEIPT_BYTES = 49;

/** How long a receipt is kept, unless its request asks for less. After that a retry is applied again. */
export const RECEIPT_MS = 10 * 60_000;
/** The longest lifetime that counts as short: a minute, and the longest timeout of a request. */
export const SHORT_RECEIPT_MS = 2 * 60_000;

/**
 * The number of receipts, of all kinds together, at which a key refuses a new writer of each kind. No kind can
 * therefore shut out those that follow it here.
 */
export const RECEIPTS_MAX = {
  /** An Idempotency-Key alone. */
  plain: 2_048,
  /** The same, in place of a receipt that has just ended. Earlier releases fill a key up to this number. */
  replacing: 3_072,
  short: 4_096,
  numbered: 5_120,
  lane: 6_144,
} as const;

const EXISTED = 1;
const COUNTS = 2;
const NEGATIVE = 4;
const REFUSAL_SHIFT = 3;

export function findReceipt(receipts: Uint8Array, writerId: string): Receipt | undefined {
  for (let at = 0; at < receipts.length; at += RECEIPT_BYTES)
    if (isOf(receipts, at, writerId)) return decodeReceipt(receipts, at);
  return undefined;
}

/** Adds a receipt in place of its writer's previous one, and drops those whose time is `endedMs` or earlier. */
export function withReceipt(receipts: Uint8Array, receipt: Receipt, endedMs: number): Uint8Array {
  writer.reset();
  let keptFrom = 0;
  for (let at = 0; at < receipts.length; at += RECEIPT_BYTES) {
    if (timeAt(receipts, at) > endedMs && !isOf(receipts, at, receipt.writer)) continue;
    if (at > keptFrom) writer.bytes(receipts.subarray(keptFrom, at));
    keptFrom = at + RECEIPT_BYTES;
  }
  if (keptFrom < receipts.length) writer.bytes(receipts.subarray(keptFrom));
  write(receipt);
  return writer.finish();
}

/** Adds several receipts, each in place of its writer's previous one. */
export function withReceipts(receipts: Uint8Array, added: Uint8Array): Uint8Array {
  const replaced = new Set<string>();
  for (let at = 0; at < added.length; at += RECEIPT_BYTES) replaced.add(writerAt(added, at));
  writer.reset();
  for (let at = 0; at < receipts.length; at += RECEIPT_BYTES)
    if (!replaced.has(writerAt(receipts, at))) writer.bytes(receipts.subarray(at, at + RECEIPT_BYTES));
  return writer.finishWith(added);
}

/** Returns the receipts that `withReceipt` has added to `before`. It keeps the order of the others, and appends. */
export function addedReceipts(before: Uint8Array, after: Uint8Array): Uint8Array {
  let next = 0;
  for (let at = 0; at < before.length && next < after.length; at += RECEIPT_BYTES)
    if (isSameBesidesTime(before, at, after, next)) next += RECEIPT_BYTES;
  return after.subarray(next);
}

function isSameBesidesTime(a: Uint8Array, atA: number, b: Uint8Array, atB: number): boolean {
  for (let i = 0; i < RECEIPT_BYTES; i++)
    if (a[atA + i] !== b[atB + i] && (i < WRITER_BYTES || i >= WRITER_BYTES + 6)) return false;
  return true;
}

/** Drops the receipts whose time is `endedMs` or earlier. */
export function withoutEnded(receipts: Uint8Array, endedMs: number): Uint8Array {
  writer.reset();
  for (let at = 0; at < receipts.length; at += RECEIPT_BYTES)
    if (timeAt(receipts, at) > endedMs) writer.bytes(receipts.subarray(at, at + RECEIPT_BYTES));
  return writer.finish();
}

/** Returns the receipts with `byMs` added to each time. */
export function withLaterTimes(receipts: Uint8Array, byMs: number): Uint8Array {
  if (byMs === 0) return receipts;
  writer.reset();
  for (let at = 0; at < receipts.length; at += RECEIPT_BYTES)
    write({ ...decodeReceipt(receipts, at), clockMs: timeAt(receipts, at) + byMs });
  return writer.finish();
}

/** Returns the times of the receipts, earliest first. */
export function sortedTimes(receipts: Uint8Array): Float64Array {
  const times = new Float64Array(receipts.length / RECEIPT_BYTES);
  return times.map((_, i) => timeAt(receipts, i * RECEIPT_BYTES)).toSorted();
}

export function encodeReceipt(receipt: Receipt): Uint8Array {
  writer.reset();
  write(receipt);
  return writer.finish();
}

export function decodeReceipt(bytes: Uint8Array, at = 0): Receipt {
  if (at + RECEIPT_BYTES > bytes.length) throw new DecodeError('a truncated receipt');
  const flags = bytes[at + 41] as number;
  const magnitude = numberAt(bytes, at + 42, 7);
  return {
    writer: writerAt(bytes, at),
    clockMs: timeAt(bytes, at),
    refusal: REFUSALS[flags >>> REFUSAL_SHIFT],
    sequence: numberAt(bytes, at + 14, 6),
    fingerprint: latin1(bytes, at + 20, at + 24),
    revision: { epoch: numberAt(bytes, at + 24, 4), count: numberAt(bytes, at + 28, 5) },
    tag: latin1(bytes, at + 33, at + 41),
    existed: (flags & EXISTED) !== 0,
    counter: (flags & COUNTS) === 0 ? undefined : (flags & NEGATIVE) === 0 ? magnitude : -magnitude,
  };
}

const writer = new Writer(4096);

function write(receipt: Receipt): void {
  const { revision, existed, counter } = receipt;
  writer.latin1(receipt.writer);
  writeNumber(receipt.clockMs, 6);
  writeNumber(receipt.sequence, 6);
  writer.latin1(receipt.fingerprint);
  writeNumber(revision.epoch, 4);
  writeNumber(revision.count, 5);
  writer.latin1(receipt.tag);
  const counts = counter === undefined ? 0 : counter < 0 ? COUNTS | NEGATIVE : COUNTS;
  writer.u8((existed ? EXISTED : 0) | counts | (REFUSALS.indexOf(receipt.refusal) << REFUSAL_SHIFT));
  writeNumber(Math.abs(counter ?? 0), 7);
}

function isOf(receipts: Uint8Array, at: number, writerId: string): boolean {
  for (let i = 0; i < WRITER_BYTES; i++) if (receipts[at + i] !== writerId.charCodeAt(i)) return false;
  return true;
}

const writerAt = (receipts: Uint8Array, at: number): string => latin1(receipts, at, at + WRITER_BYTES);
const timeAt = (receipts: Uint8Array, at: number): number => numberAt(receipts, at + WRITER_BYTES, 6);

/** Little-endian, in at least four bytes. */
function writeNumber(number: number, length: number): void {
  writer.u32(number >>> 0);
  const high = Math.floor(number / 2 ** 32);
  for (let i = 4; i < length; i++) writer.u8((high >>> (8 * (i - 4))) & 0xff);
}

function numberAt(bytes: Uint8Array, at: number, length: number): number {
  let number = 0;
  for (let i = at + length - 1; i >= at; i--) number = number * 256 + (bytes[i] as number);
  return number;
}
