import type { DatabaseSync, StatementSync } from 'node:sqlite';
import { must } from '@circlet/shared/assert.ts';
import { prepareQuery } from '../chain-table.ts';
import { StoreDamaged } from '../errors.ts';
import { markJournal } from '../store-format.ts';
import { type ChunkRecord, decodeChunk, OpenChunk } from './chunk.ts';
import type { UndoLog } from './undo-log.ts';

/** The slot, offset and length of a chain in the journal, packed into one number to keep the index small. */
export type Address = number;
const FIELD = 4096;
const addressOf = (slot: number, offset: number, length: number): Address =>
  (slot * FIELD + offset) * FIELD + length;
const slotOf = (address: Address) => Math.floor(address / FIELD / FIELD);
const offsetOf = (address: Address) => Math.floor(address / FIELD) % FIELD;
const lengthOf = (address: Address) => address % FIELD;

/**
 * The `journal` table: chunks with consecutive sequence numbers, each in a slot. A new chunk overwrites the
 * oldest one if that is obsolete. All chunks have one size, so this changes one page and no B-tree structure.
 * The caller opens the transaction for a write, and calls `flush` before it commits.
 */
export class JournalTable {
  /** The sequence number of the newest chunk. */
  seq = 0;
  private readonly database: DatabaseSync;
  private readonly undoLog: UndoLog;
  private readonly statementWrite: StatementSync;
  private readonly statementRead: StatementSync;
  private readonly statementCopy: StatementSync;
  /** The slot of each chunk, by sequence number. */
  private readonly slots = new Map<number, number>();
  /** The newest chunk, unless an earlier boot wrote it. */
  private tail: { readonly chunk: OpenChunk; readonly slot: number } | undefined;
  private isTailWritten = true;

  static create(database: DatabaseSync, undoLog: UndoLog): JournalTable {
    database.exec('CREATE TABLE journal (slot INTEGER PRIMARY KEY, d BLOB NOT NULL)');
    markJournal(database, true);
    return new JournalTable(database, undoLog);
  }

  constructor(database: DatabaseSync, undoLog: UndoLog) {
    this.database = database;
    this.undoLog = undoLog;
    this.statementWrite = database.prepare(
      'INSERT INTO journal (slot, d) VALUES (?, ?) ON CONFLICT (slot) DO UPDATE SET d = excluded.d',
    );
    const chain = 'SELECT substr(CAST(d AS BLOB), ? + 1, ?) FROM journal WHERE slot = ?';
    this.statementRead = prepareQuery(database, chain);
    // A corrupt or vanished chain becomes a corrupt row. `OR FAIL` spares SQLite a copy of each page, which it
    // would keep to undo this statement alone.
    this.statementCopy = database.prepare(
      `INSERT OR FAIL INTO rows (h, d) VALUES (?, coalesce((${chain}), x''))
       ON CONFLICT (h) DO UPDATE SET d = excluded.d`,
    );
  }

  /** Appends a record. The chunks before `neededSeq` may be overwritten. */
  append(tag: number, chain: Uint8Array, neededSeq: number): Address {
    const { chunk, slot } =
      this.tail?.chunk.hasRoomFor(chain) === true ? this.tail : this.startChunk(neededSeq);
    if (this.isTailWritten) {
      const { used } = chunk;
      this.undoLog.add(() => {
        chunk.used = used;
        this.isTailWritten = true;
      });
      this.isTailWritten = false;
    }
    return addressOf(slot, chunk.append(tag, chain), chain.length);
  }

  flush(): void {
    if (this.isTailWritten || this.tail === undefined) return;
    this.statementWrite.run(this.tail.slot, this.tail.chunk.sealed());
    this.isTailWritten = true;
  }

  /** Returns a chain. A corrupt or vanished one yields something undecodable. */
  read(address: Address): unknown {
    const [slot, offset, length] = [slotOf(address), offsetOf(address), lengthOf(address)];
    // Copy it, because a rollback lets the chunk's bytes be overwritten.
    if (slot === this.tail?.slot)
      return new Uint8Array(this.tail.chunk.bytes.subarray(offset, offset + length));
    return (this.statementRead.get(offset, length, slot) as unknown as [unknown] | undefined)?.[0];
  }

  copyToRows(address: Address, prefix: number): void {
    if (slotOf(address) === this.tail?.slot) this.flush();
    this.statementCopy.run(prefix, offsetOf(address), lengthOf(address), slotOf(address));
  }

  /** Visits the records of an earlier boot in order. Throws {@link StoreDamaged} if any is unaccounted for. */
  replay(visit: (tag: number, address: Address, seq: number) => void): void {
    // Read the slot as a float: the binding would throw on a corrupt one beyond the safe integer range.
    const query = prepareQuery(this.database, 'SELECT slot + 0.0, d FROM journal ORDER BY slot');
    const chunks: { slot: number; seq: number; records: readonly ChunkRecord[] }[] = [];
    for (const [slot, blob] of query.iterate() as unknown as Iterable<[number, unknown]>) {
      if (slot !== chunks.length) throw missingChunk();
      chunks.push({ slot, ...decodeChunk(blob) });
    }
    for (const { slot, seq, records } of chunks.toSorted((a, b) => a.seq - b.seq)) {
      if (this.slots.size > 0 && seq !== this.seq + 1) throw missingChunk();
      this.seq = seq;
      this.slots.set(seq, slot);
      for (const { tag, offset, length } of records) visit(tag, addressOf(slot, offset, length), seq);
    }
  }

  drop(): void {
    // Empty it a chunk at a time. To undo one statement that frees them all, SQLite would copy every page.
    const remove = this.database.prepare('DELETE FROM journal WHERE slot = ?');
    for (const slot of this.slots.values()) remove.run(slot);
    this.database.exec('DROP TABLE journal');
    markJournal(this.database, false);
  }

  private startChunk(neededSeq: number): NonNullable<JournalTable['tail']> {
    this.flush();
    const { slots, seq, tail } = this;
    const oldestSeq = seq - slots.size + 1;
    const isReusing = oldestSeq < neededSeq;
    const slot = isReusing ? must(slots.get(oldestSeq), 'chunks are consecutive') : slots.size;
    this.undoLog.add(() => {
      slots.delete(seq + 1);
      if (isReusing) slots.set(oldestSeq, slot);
      this.seq = seq;
      this.tail = tail;
    });
    if (isReusing) slots.delete(oldestSeq);
    slots.set(++this.seq, slot);
    this.tail = { chunk: new OpenChunk(this.seq), slot };
    return this.tail;
  }
}

const missingChunk = () => new StoreDamaged('a chunk of the journal is missing');
