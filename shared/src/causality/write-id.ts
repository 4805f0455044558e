/**
 * A write id identifies one logical write across all its attempts. It is 16 bytes, as a binary string.
 * Replicas treat it as opaque, except for two families that they compact once superseded
 * (`superseded-ids.ts`):
 *
 *     sequenced   F1  writer (6)  sequence (6)  0 + fingerprint (23 bits)    a write with `Circlet-Sequence`
 *     run         F1  writer (6)  last (6)      1 + length - 1 (23 bits)     consecutive superseded writes of that writer
 *     numbered    F2  issuer (7)  number (4)    settled below (4)            a write without an `Idempotency-Key`
 *
 * Numbers are big-endian, so a sorted list has the ids of one writer or issuer together and in order. Any
 * other id is a hash, and one in 128 begins with a marker by chance. That is harmless: compaction only
 * relates ids that share a writer or an issuer, and such an id shares its next six bytes with no other.
 */
export type WriteId = string;
export const WRITE_ID_BYTES = 16;

export const SEQUENCED = '\xf1';
export const NUMBERED = '\xf2';

export const WRITER_BYTES = 6;
export const SEQUENCE_MAX = 2 ** 48 - 1;
export const ISSUER_BYTES = 7;
export const NUMBER_MAX = 2 ** 32 - 1;
export const RUN_LENGTH_MAX = 2 ** 23;

/** `writer` and `content` are hashes as binary strings; only their first bytes are used. */
export function sequencedId(writer: string, sequence: number, content: string): WriteId {
  const fingerprint = numberAt(content, 0, 3) % RUN_LENGTH_MAX;
  return SEQUENCED + writer.slice(0, WRITER_BYTES) + bytesOf(sequence, 6) + bytesOf(fingerprint, 3);
}

/** `settledBelow` promises that no write of this issuer with a lower number has, or will get, a second dot. */
export function numberedId(issuer: string, number: number, settledBelow: number): WriteId {
  // Built in one call: concatenation would give a rope, which every comparison and lookup has to follow.
  return String.fromCharCode(
    NUMBERED.charCodeAt(0),
    issuer.charCodeAt(0),
    issuer.charCodeAt(1),
    issuer.charCodeAt(2),
    issuer.charCodeAt(3),
    issuer.charCodeAt(4),
    issuer.charCodeAt(5),
    issuer.charCodeAt(6),
    number >>> 24,
    (number >>> 16) & 0xff,
    (number >>> 8) & 0xff,
    number & 0xff,
    settledBelow >>> 24,
    (settledBelow >>> 16) & 0xff,
    (settledBelow >>> 8) & 0xff,
    settledBelow & 0xff,
  );
}

/** Returns the prefix that all ids of one writer, or of one issuer, share. */
export function sourceOf(id: WriteId): string {
  return id.slice(0, 1 + (id[0] === SEQUENCED ? WRITER_BYTES : ISSUER_BYTES));
}

/** For a run, returns its last sequence number. */
export const sequenceOf = (id: WriteId): number => numberAt(id, 7, 6);
export const numberOf = (id: WriteId): number => numberAt(id, 8, 4);
export const settledBelowOf = (id: WriteId): number => numberAt(id, 12, 4);

export interface SequenceRun {
  readonly first: number;
  readonly last: number;
}

export const isRun = (id: WriteId): boolean => id[0] === SEQUENCED && id.charCodeAt(13) >= 0x80;

/** Returns the sequence numbers that a sequenced id or a run stands for. */
export function runOf(id: WriteId): SequenceRun {
  const last = sequenceOf(id);
  return { first: isRun(id) ? last - (numberAt(id, 13, 3) - RUN_LENGTH_MAX) : last, last };
}

/** A run that is too long for its id keeps its newest numbers. */
export function runId(source: string, { first, last }: SequenceRun): WriteId {
  return source + bytesOf(last, 6) + bytesOf(RUN_LENGTH_MAX + Math.min(last - first, RUN_LENGTH_MAX - 1), 3);
}

function bytesOf(number: number, length: number): string {
  let text = '';
  for (let rest = number; text.length < length; rest = Math.floor(rest / 256))
    text = String.fromCharCode(rest % 256) + text;
  return text;
}

function numberAt(text: string, start: number, length: number): number {
  let number = 0;
  for (let i = start; i < start + length; i++) number = number * 256 + text.charCodeAt(i);
  return number;
}
