import { type Failure, usageFailure } from '../../output/failure.ts';
import { nameFault } from '../../support/name-checks.ts';

/** A well-formed record of the input, ready to be stored. */
export interface ImportRecord {
  readonly kind: 'record';
  /** The position in the input, from 1. Malformed records count too. */
  readonly number: number;
  readonly line: number;
  /** Only a line of `export --all` names its bucket. */
  readonly bucket?: string;
  readonly key: string;
  readonly value: Buffer;
  readonly contentType: string;
  /** The record as JSON, which the errors file repeats so that it can be imported again. */
  readonly source: Buffer;
  /** The fields that `--value` leaves out. */
  readonly dropped?: readonly string[];
  /** For a line of an export, all siblings of the key. `value` and `contentType` are those of the first. */
  readonly exported?: { readonly puts: readonly Put[]; readonly deletes: number };
  /** Present for an atomic key. Only an exported one has a revision. */
  readonly atomic?: { readonly revision: bigint | undefined };
}

/** One value to store. */
export interface Put {
  readonly value: Buffer;
  readonly contentType: string;
  readonly meta?: Readonly<Record<string, string>>;
  /** 0 for no expiry. Undefined uses the bucket's TTL. */
  readonly ttlSeconds?: number;
  /** When an exported value expires. */
  readonly expiresAtMs?: number | undefined;
}

export function putsOf(record: ImportRecord): readonly Put[] {
  return record.exported?.puts ?? [record];
}

/** Returns whether the record is a key that was exported with several siblings. */
export function hasSiblings({ exported }: ImportRecord): boolean {
  return exported !== undefined && exported.puts.length + exported.deletes > 1;
}

/** Such a record's TTL shrinks between attempts, so the cluster takes a repeat for a reuse of its idempotency key. */
export function hasExpiry({ exported }: ImportRecord): boolean {
  return exported?.puts.some(({ expiresAtMs }) => expiresAtMs !== undefined) ?? false;
}

/** Makes a record that of an atomic key, as `--atomic` does. */
export function asAtomic(record: AnyRecord): AnyRecord {
  if (record.kind === 'malformed' || record.atomic !== undefined) return record;
  if (!hasSiblings(record)) return { ...record, atomic: { revision: undefined } };
  const { number, line, key, source } = record;
  const reason = 'the key has siblings, and an atomic key holds one value; resolve them and export again';
  return { kind: 'malformed', number, line, key, source, reason };
}

export interface MalformedRecord {
  readonly kind: 'malformed';
  readonly number: number;
  readonly line: number;
  readonly key?: string | undefined;
  readonly reason: string;
  /** Its beginning, for the errors file. */
  readonly source: Buffer;
}

export type AnyRecord = ImportRecord | MalformedRecord;

/** Cuts the input into records, in order. */
export interface RecordReader {
  push(chunk: Buffer): AnyRecord[];
  end(): AnyRecord[];
}

/** The input as a whole cannot be imported: a header without the key column, say. */
export class InputError extends Error {
  override name = 'InputError';
}

export function missingKey(): Failure {
  return usageFailure("required option '--key <field>' not specified (see --help)");
}

/** Eight times the default limit of a value: with `--value`, a record may be larger than what is stored of it. */
export const RECORD_BYTES_MAX = 4 * 1024 * 1024;

export const JSON_TYPE = 'application/json';
export const TEXT_TYPE = 'text/plain; charset=utf-8';

/** Returns why the string is not a valid key, or undefined. */
export function keyFault(key: string): string | undefined {
  return nameFault('key', key);
}

export function validKey(found: unknown): string | undefined {
  return typeof found === 'string' && keyFault(found) === undefined ? found : undefined;
}

export function isBlank(field: string): boolean {
  return field.trim() === '';
}
