import {
  SEQUENCE_MAX,
  sequencedId,
  WRITE_ID_BYTES,
  type WriteId,
} from '@circlet/shared/causality/write-id.ts';
import { Writer } from '@circlet/shared/codec/bytes.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { hash } from '../node/builtins.ts';
import { invalidParameter } from './problems.ts';

/** What makes all attempts at a write one write. */
export interface Idempotency {
  readonly key: string;
  /** With it, `key` names a writer and not one write. */
  readonly sequence: number | undefined;
}

/**
 * The id of a write under an Idempotency-Key (docs/rules.md, rule 2):
 *
 *     hash(principal, key, method, Idempotency-Key)              8 bytes: which write this is
 *     hash(body with type and metadata, context, If-Match, TTL)  8 bytes: what it asks for
 *
 * If the client's key alone were the id, two different bodies under one key would collapse into one write, and an
 * acknowledged one would be lost. So a lead that finds the first half with another second half refuses with 422.
 *
 * A sequenced write has the same two parts around its number. Its method belongs to the second, because a writer numbers
 * its puts and deletes together.
 */
export function keyedWriteId(write: KeyedWrite): WriteId {
  const { principal, key, method, idempotency, body, ttlSeconds, context, etags } = write;
  const texts = [context ?? '', ...(etags ?? []), ...(ttlSeconds === undefined ? [] : [`${ttlSeconds} s`])];
  if (idempotency.sequence === undefined)
    return digest8(principal, key, method, idempotency.key) + digest8(body, ...texts);
  return sequencedId(
    digest8(principal, key, idempotency.key),
    idempotency.sequence,
    digest8(method, body, ...texts),
  );
}

export interface KeyedWrite {
  /** By name: two principals may use the same Idempotency-Key. */
  readonly principal: string;
  readonly key: FullKey;
  readonly method: 'PUT' | 'DELETE';
  readonly idempotency: Idempotency;
  /** Content type, metadata and value in their stored form. */
  readonly body: Uint8Array;
  readonly ttlSeconds: number | undefined;
  /** As the client sent it. */
  readonly context: string | undefined;
  /** Of its If-Match. */
  readonly etags: readonly string[] | undefined;
}

const VISIBLE_ASCII = /^[\x21-\x7e]{1,128}$/;

/** `sequence` is the text of the header, or the number of a batch operation. Throws Refused. */
export function checkedIdempotency(
  key: string | undefined,
  sequence: string | number | undefined,
): Idempotency | undefined {
  if (key !== undefined && !VISIBLE_ASCII.test(key))
    throw invalidParameter(
      'idempotency_key',
      'An Idempotency-Key is 1 to 128 visible ASCII characters, without spaces.',
    );
  if (sequence === undefined) return key === undefined ? undefined : { key, sequence };
  if (!/^\d{1,15}$/.test(`${sequence}`) || Number(sequence) > SEQUENCE_MAX)
    throw invalidParameter('sequence', `Circlet-Sequence is a whole number from 0 to ${SEQUENCE_MAX}.`);
  if (key === undefined)
    throw invalidParameter(
      'sequence',
      'Circlet-Sequence numbers the writes of one writer: name that writer in Idempotency-Key.',
    );
  return { key, sequence: Number(sequence) };
}

/** Each part behind its length, so that no two lists of parts are one string of bytes. */
function digest8(...given: readonly (Uint8Array | string)[]): string {
  const parts = given.map((part) => (typeof part === 'string' ? Buffer.from(part) : part));
  const writer = new Writer(parts.reduce((sum, part) => sum + part.length + 8, 0));
  for (const part of parts) {
    writer.varint(part.length);
    writer.bytes(part);
  }
  return hash('sha256', writer.view(), 'buffer').toString('latin1', 0, WRITE_ID_BYTES / 2);
}
