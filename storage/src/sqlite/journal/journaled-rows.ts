import type { DatabaseSync } from 'node:sqlite';
import { must } from '@circlet/shared/assert.ts';
import { type Chain, decodeChain } from '../chain.ts';
import { type Chains, ChainTable, type VisitRow } from '../chain-table.ts';
import { hasJournal } from '../store-format.ts';
import { CHAIN_BYTES_MAX } from './chunk.ts';
import { ARCS, drainedTag, inPlaceTag, JournalIndex, rowTag } from './journal-index.ts';
import type { JournalPolicy } from './journal-policy.ts';
import { type Address, JournalTable } from './journal-table.ts';
import { UndoLog } from './undo-log.ts';

/** Every write moves the sweep on by at least this many bytes, which bounds the entries of the index. */
const WRITE_BYTES_MIN = 384;

/**
 * The `rows` table behind a journal of bounded size. In place, each new row would rewrite a page of its own
 * and often split it, in the WAL and again at the checkpoint. Appended to the journal, the rows of a commit
 * share a page. A sweep goes round the ring at the pace of the writes and copies the pending rows into place,
 * several to a page.
 *
 * The journal is a table of the same database, so it commits, rolls back and recovers with everything else.
 * It is created by the first write that uses it, and dropped when the store closes.
 */
export class JournaledRows implements Chains {
  private readonly database: DatabaseSync;
  private readonly policy: JournalPolicy;
  private readonly rows: ChainTable;
  private readonly undoLog = new UndoLog();
  private readonly index = new JournalIndex(this.undoLog);
  private journal: JournalTable | undefined;
  /** The bytes written that the sweep has yet to keep pace with. */
  private unsweptBytes = 0;

  /** Replays the journal that a crash has left. Throws `StoreDamaged` if it cannot be trusted. */
  constructor(database: DatabaseSync, policy: JournalPolicy) {
    this.database = database;
    this.policy = policy;
    this.rows = new ChainTable(database, 'rows');
    this.journal = hasJournal(database) ? new JournalTable(database, this.undoLog) : undefined;
    this.journal?.replay((tag, address, seq) => {
      this.index.apply(tag, address, seq);
      this.undoLog.keep();
    });
  }

  get hasJournal(): boolean {
    return this.journal !== undefined;
  }

  read(prefix: number): Chain {
    const address = this.index.addressOf(prefix);
    return address === undefined ? this.rows.read(prefix) : decodeChain(prefix, this.table.read(address));
  }

  readWithin(prefix: number, bytesMax: number): Chain | number {
    const address = this.index.addressOf(prefix);
    if (address === undefined) return this.rows.readWithin(prefix, bytesMax);
    const blob = this.table.read(address);
    return blob instanceof Uint8Array && blob.length > bytesMax ? blob.length : decodeChain(prefix, blob);
  }

  write(prefix: number, blob: Uint8Array, isNew: boolean): void {
    const isInPlace = !isNew && this.index.addressOf(prefix) === undefined;
    const isAccepted = this.policy.accepts(prefix, blob.length, isInPlace);
    if (isAccepted && blob.length <= CHAIN_BYTES_MAX) {
      if (this.journal === undefined) this.setJournal(JournalTable.create(this.database, this.undoLog));
      this.append(rowTag(prefix), blob);
      this.keepPace(Math.max(blob.length, WRITE_BYTES_MIN));
    } else {
      this.rows.write(prefix, blob);
      this.changedInPlace(prefix);
    }
  }

  delete(prefix: number): void {
    this.rows.delete(prefix);
    this.changedInPlace(prefix);
  }

  scan(first: number, end: number, expected: number, visit: VisitRow): boolean {
    if (this.journal === undefined) return this.rows.scan(first, end, expected, visit);
    const pending = this.index.pendingIn(first, end);
    let next = pending.next().value;
    const visitPendingUpTo = (last: number): boolean => {
      for (; next !== undefined && next <= last; next = pending.next().value)
        if (!visit(next, this.table.read(this.pendingAt(next)))) return false;
      return true;
    };
    const visitInPlace: VisitRow = (prefix, blob) =>
      visitPendingUpTo(prefix - 1) && (next === prefix ? visitPendingUpTo(prefix) : visit(prefix, blob));
    return this.rows.scan(first, end, expected, visitInPlace) && visitPendingUpTo(end);
  }

  /** Counts about `limit` rows after a prefix. Returns their number, and the last prefix that it covers. */
  countAfter(after: number, limit: number): { readonly rows: number; readonly to: number } {
    const { rows, to } = this.rows.countAfter(after, limit);
    let pendingOnly = 0;
    for (const prefix of this.index.pendingIn(after + 1, to + 1)) if (!this.rows.has(prefix)) pendingOnly++;
    return { rows: rows + pendingOnly, to };
  }

  /** Drains and drops the journal. Calls `commit` between slices, which must open the next transaction too. */
  dropJournal(commit: () => void): void {
    let copied = 0;
    for (let arcs = 0; arcs < ARCS; arcs++) {
      copied += this.drainNextArc();
      if (copied < ROWS_PER_COMMIT) continue;
      commit();
      copied = 0;
    }
    this.table.drop();
    this.setJournal(undefined);
  }

  /** Call it before every commit. */
  flush(): void {
    this.journal?.flush();
  }

  committed(): void {
    this.undoLog.keep();
  }

  rolledBack(): void {
    this.undoLog.undo();
    this.rows.rolledBack();
  }

  private setJournal(journal: JournalTable | undefined): void {
    const before = this.journal;
    this.undoLog.add(() => {
      this.journal = before;
    });
    this.journal = journal;
  }

  private changedInPlace(prefix: number): void {
    if (this.journal === undefined) return;
    // Without this record, a replay would bring back the older row.
    if (this.index.addressOf(prefix) !== undefined) this.append(inPlaceTag(prefix), NO_BYTES);
    // This drains a journal that the policy has stopped using.
    this.keepPace(WRITE_BYTES_MIN);
  }

  private keepPace(bytes: number): void {
    const arcBytes = this.policy.sweepBytes / ARCS;
    for (this.unsweptBytes += bytes; this.unsweptBytes >= arcBytes; this.unsweptBytes -= arcBytes)
      this.drainNextArc();
  }

  /** Returns the number of rows that it copied into place. */
  private drainNextArc(): number {
    const { index, table } = this;
    const prefixes = index.pendingOf(index.nextArc);
    for (const prefix of prefixes) {
      this.rows.onWrite(prefix);
      table.copyToRows(this.pendingAt(prefix), prefix);
    }
    this.append(drainedTag(index.nextArc), NO_BYTES);
    return prefixes.length;
  }

  private append(tag: number, chain: Uint8Array): void {
    const { index, table } = this;
    const address = table.append(tag, chain, index.neededSeq);
    index.apply(tag, address, table.seq);
  }

  private pendingAt(prefix: number): Address {
    return must(this.index.addressOf(prefix), 'a pending row has a record');
  }

  private get table(): JournalTable {
    return must(this.journal, 'a pending row has a journal');
  }
}

/** Keeps the WAL near its usual size while the whole journal is drained. */
const ROWS_PER_COMMIT = 2_000;

const NO_BYTES = new Uint8Array(0);
