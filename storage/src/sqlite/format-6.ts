import type { DatabaseSync } from 'node:sqlite';
import { RING_END } from '../core/store/store.ts';
import { prepareQuery } from './chain-table.ts';
import { StoreDamaged } from '../engines/errors.ts';

/**
 * Reads the journal of format 6, which that release leaves behind when it is killed. It holds rows that are newer
 * than those in `rows`, in chunks of one page:
 *
 *     sequence number  bytes used  seal  (tag  chain length  chain)*  padding
 *
 * A chain has its own checksum, and the seal covers everything else. A tag is one of:
 *
 *     prefix              the chain is the row
 *     RING_END + prefix   the row was since written or deleted in `rows`
 *     -1 - arc            the rows of one of 1,024 arcs of the ring were copied to `rows`
 */
const CHUNK_BYTES = 4048;
const USED_AT = 8;
const SEAL_AT = 10;
const HEADER = 14;
const LENGTH_AT = 8;
const RECORD_HEADER = 10;
const ARCS = 1024;

/**
 * Returns the rows that are only in the journal, in ring order. That is at most 48 MiB. Throws {@link StoreDamaged}
 * if a chunk is corrupt or missing, because unknown rows would then silently revert to older versions.
 */
export function rowsInJournal(
  database: DatabaseSync,
): readonly (readonly [prefix: number, chain: Uint8Array])[] {
  // Read the slot as a float: the binding would throw on a corrupt one beyond the safe integer range.
  const query = prepareQuery(database, 'SELECT slot + 0.0, d FROM journal ORDER BY slot');
  const chunks = (query.all() as unknown as [number, unknown][]).map(([slot, blob], i) => {
    if (slot !== i) throw missingChunk();
    return decodeChunk(blob);
  });
  chunks.sort((a, b) => a.seq - b.seq);
  const arcs = Array.from({ length: ARCS }, () => new Map<number, Uint8Array>());
  const arcOf = (prefix: number) => arcs[Math.floor(prefix / (RING_END / ARCS))];
  for (const [i, { seq, records }] of chunks.entries()) {
    if (seq !== (chunks[0]?.seq ?? 0) + i) throw missingChunk();
    for (const { tag, chain } of records) {
      if (tag < 0) arcs[-1 - tag]?.clear();
      else if (tag < RING_END) arcOf(tag)?.set(tag, chain);
      else arcOf(tag - RING_END)?.delete(tag - RING_END);
    }
  }
  return arcs.flatMap((arc) => [...arc].toSorted(([a], [b]) => a - b));
}

export function dropJournal(database: DatabaseSync): void {
  // Empty it a chunk at a time. To undo one statement that frees them all, SQLite would copy every page.
  const remove = database.prepare('DELETE FROM journal WHERE slot = (SELECT max(slot) FROM journal)');
  while (remove.run().changes > 0);
  database.exec('DROP TABLE journal');
}

function decodeChunk(blob: unknown) {
  if (!(blob instanceof Uint8Array) || blob.length !== CHUNK_BYTES) throw corruptChunk();
  const bytes = Buffer.from(blob.buffer, blob.byteOffset, blob.length);
  const used = Math.min(bytes.readUInt16BE(USED_AT), CHUNK_BYTES);
  const records: { readonly tag: number; readonly chain: Uint8Array }[] = [];
  let seal = fnv(0x811c9dc5, bytes.subarray(0, SEAL_AT));
  for (let at = HEADER; at + RECORD_HEADER <= used;) {
    const [start, length] = [at + RECORD_HEADER, bytes.readUInt16BE(at + LENGTH_AT)];
    seal = fnv(seal, bytes.subarray(at, start));
    records.push({ tag: bytes.readDoubleBE(at), chain: bytes.subarray(start, start + length) });
    at = start + length;
  }
  if (bytes.readInt32BE(SEAL_AT) !== seal) throw corruptChunk();
  return { seq: bytes.readDoubleBE(0), records };
}

/** FNV-1a. */
function fnv(seed: number, bytes: Uint8Array): number {
  return bytes.reduce((hash, byte) => Math.imul(hash ^ byte, 0x01000193), seed);
}

const corruptChunk = () => new StoreDamaged('a chunk of the journal fails its checksum');
const missingChunk = () => new StoreDamaged('a chunk of the journal is missing');
