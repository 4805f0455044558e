import { Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import { optional, struct, u32, varint } from '@circlet/shared/codec/schema.ts';
import { LOG_BLOCK_BYTES, type RowCount, type Store } from '../store/store.ts';
import { type LogEntry, logEntry } from './formats.ts';

/** `rowCount` is the store's count when the block was written, if it has to count its rows by reading them. */
const head = struct({ id: u32, index: varint, rowCount: optional(struct({ rows: varint, to: varint })) });
const HEAD_BYTES_MAX = 32;

export interface LoggedEntries {
  /** Each reader has the whole entries of one block. */
  readonly blocks: readonly Reader[];
  readonly rowCount: RowCount | undefined;
}

/**
 * A log whose entries are committed with the rows that they describe. It fills numbered blocks from 0, and a commit
 * rewrites only the last one or two. A new log overwrites the blocks of the one before, so nothing is ever deleted, and
 * the id in each block shows where the log ends.
 */
export class RedoLog {
  private readonly store: Store;
  private readonly id: number;
  private index: number;
  private readonly entries = new Writer(LOG_BLOCK_BYTES);
  private readonly head = new Writer(HEAD_BYTES_MAX);

  /** Continues the log `id` after so many blocks. */
  constructor(store: Store, id: number, blocks: number) {
    this.store = store;
    this.id = id;
    this.index = blocks;
  }

  /** Begins a log in the open transaction. Its empty first block proves that the store has not lost the log. */
  static begin(store: Store, id: number): RedoLog {
    const log = new RedoLog(store, id, 0);
    store.writeLog(0, log.encodeBlock);
    return log;
  }

  /** Returns undefined unless the store has the whole log. Throws `DecodeError` for blocks of an unknown format. */
  static read(store: Store, id: number): LoggedEntries | undefined {
    const blocks: Reader[] = [];
    let rowCount: RowCount | undefined;
    let hasEnded = false;
    for (const block of store.readLog()) {
      if (block === 'corrupt') {
        if (hasEnded) continue;
        return undefined;
      }
      const reader = new Reader(block);
      const found = head.read(reader);
      hasEnded ||= found.id !== id;
      if (found.id !== id) continue;
      if (hasEnded || found.index !== blocks.length) return undefined;
      blocks.push(reader);
      ({ rowCount } = found);
    }
    return blocks.length === 0 ? undefined : { blocks, rowCount };
  }

  get bytes(): number {
    return this.index * LOG_BLOCK_BYTES;
  }

  /** An entry must fit into a block. */
  append(entry: LogEntry): void {
    const { entries } = this;
    const before = entries.size;
    logEntry.write(entries, entry);
    if (HEAD_BYTES_MAX + entries.size > LOG_BLOCK_BYTES) {
      entries.truncate(before);
      const full = this.encodeBlock();
      this.store.writeLog(this.index++, () => full);
      entries.reset();
      logEntry.write(entries, entry);
    }
    this.store.writeLog(this.index, this.encodeBlock);
  }

  private readonly encodeBlock = (): Uint8Array => {
    const { store, id, index } = this;
    this.head.reset();
    head.write(this.head, { id, index, rowCount: store.rowCount });
    return this.head.finishWith(this.entries.view());
  };
}
