import {
  closeSync,
  constants,
  existsSync,
  fdatasyncSync,
  fstatSync,
  openSync,
  readSync,
  rmSync,
  writeSync,
} from 'node:fs';
import type { DatabaseSync, StatementSync } from 'node:sqlite';
import { crc32 } from '@circlet/shared/hash/crc32.ts';
import { exists } from '../../exists.ts';
import type { CheckpointSchedule } from '../checkpoint-schedule.ts';
import { type CommittedWal, readCommittedWal, FRAME_HEADER, WAL_HEADER } from './wal.ts';
import { readSynced } from '../../engines/durable/read-synced.ts';

/**
 * Records, in a separate file, how far the WAL has been acknowledged, and runs the checkpoints.
 *
 * SQLite silently ends a WAL at the first frame with a bad checksum. One flipped bit can therefore drop
 * acknowledged commits or, once a checkpoint has begun, replay old pages over newer ones. The watermark lets
 * the next boot detect both cases.
 *
 *     state            next state                           a WAL shorter than the watermark means
 *     GROWING          CHECKPOINTING, when one is due       the last commits are lost
 *     CHECKPOINTING    CHECKPOINTED, when all is copied     the database mixes old and new pages
 *     CHECKPOINTED     GROWING, at the next commit          nothing is lost, but the WAL must not be replayed
 *
 * A GROWING watermark is not synced. After a power cut it may lag behind the WAL, which only weakens the
 * check. The other two states are synced before SQLite acts on them.
 */
export class WalWatermark {
  private readonly file: number;
  private readonly wal: number;
  private readonly checkpointStatement: StatementSync;
  private readonly schedule: CheckpointSchedule;
  private readonly onCheckpoint: (pages: readonly number[]) => void;
  /** The page of each frame since the last checkpoint. */
  private pages: number[] = [];
  private readonly record = Buffer.alloc(RECORD_BYTES);
  private readonly head = Buffer.alloc(WAL_HEADER);
  /**
   * Undefined until the first commit of a boot that found an existing WAL. Until then, the previous boot's
   * watermark applies.
   */
  private state: State | undefined;
  /** The WAL offset just after the last commit. */
  private end = 0;
  private frame = 0;
  /** `end` has moved since the watermark was last written. */
  private isEndUnrecorded = false;
  /** A checkpoint has completed, but the watermark does not record it yet (the disk may be full). */
  private isCheckpointUnrecorded = false;

  /**
   * Compares the WAL with the watermark. Call it before SQLite opens the file. Deletes a corrupt WAL that was
   * already checkpointed. `truncated`: the last commits are lost. `inconsistent`: nothing in the database can
   * be trusted.
   */
  static examine(path: string): 'intact' | 'truncated' | 'inconsistent' {
    const { end, salts } = scanWal(walPathOf(path));
    const record = readSynced(watermarkPathOf(path));
    if (
      record.length !== RECORD_BYTES ||
      record.readUInt32BE(CHECK_AT) !== crc32(record.subarray(0, CHECK_AT))
    )
      return 'intact';
    const isSameWal = salts.equals(record.subarray(0, 8));
    const state = record.readUInt32BE(STATE_AT);
    if (state === CHECKPOINTED) {
      if (isSameWal && end < record.readUInt32BE(END_AT)) rmSync(walPathOf(path));
      return 'intact';
    }
    if (isSameWal && end >= record.readUInt32BE(END_AT)) return 'intact';
    return state === GROWING ? 'truncated' : 'inconsistent';
  }

  /** Deletes the watermark if SQLite checkpointed and removed the WAL when it closed the database. */
  static afterClose(path: string): void {
    // In doubt it goes, because a watermark without its WAL would report lost commits.
    if (!existsSync(walPathOf(path))) rmSync(watermarkPathOf(path), { force: true });
  }

  /** The database must already be open. */
  constructor(
    path: string,
    database: DatabaseSync,
    schedule: CheckpointSchedule,
    onCheckpoint: (pages: readonly number[]) => void,
  ) {
    this.schedule = schedule;
    this.onCheckpoint = onCheckpoint;
    this.checkpointStatement = database.prepare('PRAGMA wal_checkpoint');
    this.file = openSync(watermarkPathOf(path), constants.O_RDWR | constants.O_CREAT, 0o600);
    this.wal = openSync(walPathOf(path), 'r');
    if (fstatSync(this.wal).size === 0) this.state = CHECKPOINTED;
  }

  /**
   * Finds the end of the commit that was just made, and writes nothing. Call it after every commit. Returns
   * false if the commit changed no bytes, or if the WAL is not tracked yet.
   */
  findCommit(): boolean {
    if (this.state === undefined) return false;
    if (this.state === CHECKPOINTED && !this.hasRestarted(this.wal)) return false;
    if (!this.hasGrown(this.wal)) return false;
    this.isEndUnrecorded = true;
    return true;
  }

  /**
   * Advances the watermark. Call it once all commits are synced, before acknowledging them: a watermark ahead
   * of the synced WAL would report a mere power cut as lost commits.
   */
  afterSync(): void {
    // The WAL holds frames of the previous boot. Checkpoint them instead of tracking a position after them.
    if (this.state === undefined) {
      this.checkpoint();
      return;
    }
    if (!this.isEndUnrecorded) return;
    this.isEndUnrecorded = false;
    // After a partial checkpoint (on a full disk), the whole WAL is needed, including new frames, so stay in
    // CHECKPOINTING and retry.
    if (this.state === CHECKPOINTING || this.schedule.isDue(this.pages.length, performance.now()))
      this.checkpoint();
    else this.writeState(GROWING);
  }

  /** Copies the whole WAL, which must be synced, into the database. Returns false if only a part was copied. */
  checkpoint(): boolean {
    if (this.state === undefined) {
      const { end, frame, salts } = scanOpenWal(this.wal);
      salts.copy(this.record);
      this.end = end;
      this.frame = frame;
    }
    const beganMs = performance.now();
    this.writeState(CHECKPOINTING);
    fdatasyncSync(this.file);
    if (!this.tryCheckpoint()) return false;
    this.schedule.record(this.pages.length, beganMs, performance.now());
    this.onCheckpoint(this.pages);
    this.pages = [];
    this.isCheckpointUnrecorded = true;
    this.beforeCommit();
    return true;
  }

  /** Records a completed checkpoint. This must be durable before the next commit, which restarts the WAL. */
  beforeCommit(): void {
    if (!this.isCheckpointUnrecorded) return;
    this.writeState(CHECKPOINTED);
    fdatasyncSync(this.file);
    this.isCheckpointUnrecorded = false;
  }

  close(): void {
    closeSync(this.file);
    closeSync(this.wal);
  }

  private tryCheckpoint(): boolean {
    try {
      const { busy, log, checkpointed } = this.checkpointStatement.get() as Record<string, number>;
      return busy === 0 && log === checkpointed;
    } catch (error) {
      // The database may be unable to grow on a full disk, or a read may be in progress.
      const code = error instanceof Error && 'errcode' in error ? error.errcode : undefined;
      if (code === SQLITE_FULL || code === SQLITE_LOCKED) return false;
      throw error;
    }
  }

  /**
   * Returns whether a commit has restarted the WAL with new salts since the checkpoint, and if so starts
   * tracking the new WAL.
   */
  private hasRestarted(wal: number): boolean {
    if (readSync(wal, this.head, 0, WAL_HEADER, 0) < WAL_HEADER) return false;
    const salts = this.head.subarray(SALTS_AT, SALTS_AT + 8);
    if (salts.equals(this.record.subarray(0, 8))) return false;
    salts.copy(this.record);
    this.frame = FRAME_HEADER + this.head.readUInt32BE(PAGE_SIZE_AT);
    this.end = WAL_HEADER;
    this.state = GROWING;
    return true;
  }

  /** Returns whether a commit was appended after the last known one, and if so moves `end` past it. */
  private hasGrown(wal: number): boolean {
    for (let at = this.end; this.hasFrameAt(wal, at); at += this.frame) {
      this.pages.push(this.head.readUInt32BE(0));
      if (this.head.readUInt32BE(COMMIT_AT) === 0) continue;
      this.end = at + this.frame;
      return true;
    }
    return false;
  }

  /** Returns whether a frame of the current WAL starts at `at`, and leaves its header in `head`. */
  private hasFrameAt(wal: number, at: number): boolean {
    if (readSync(wal, this.head, 0, FRAME_HEADER, at) < FRAME_HEADER) return false;
    return this.head.compare(this.record, 0, 8, FRAME_SALTS_AT, FRAME_SALTS_AT + 8) === 0;
  }

  private writeState(state: State): void {
    this.state = state;
    this.record.writeUInt32BE(this.end, END_AT);
    this.record.writeUInt32BE(state, STATE_AT);
    this.record.writeUInt32BE(crc32(this.record.subarray(0, CHECK_AT)), CHECK_AT);
    writeSync(this.file, this.record, 0, RECORD_BYTES, 0);
  }
}

export const watermarkPathOf = (path: string) => `${path}.log-end`;
export const walPathOf = (path: string) => `${path}-wal`;

type State = typeof GROWING | typeof CHECKPOINTING | typeof CHECKPOINTED;
const GROWING = 1;
const CHECKPOINTING = 2;
const CHECKPOINTED = 3;

// Layout of the watermark file: the WAL's salts, its end offset, the state, and a checksum.
const END_AT = 8;
const STATE_AT = 12;
const CHECK_AT = 16;
const RECORD_BYTES = 20;
// Offsets in the WAL header and in a frame header.
const PAGE_SIZE_AT = 8;
const SALTS_AT = 16;
const COMMIT_AT = 4;
const FRAME_SALTS_AT = 8;

const SQLITE_LOCKED = 6;
const SQLITE_FULL = 13;
/** The size of each read. A WAL can be larger than memory. */
const PIECE_BYTES = 1 << 20;

/**
 * Returns the committed part of a WAL as SQLite will recover it, and its salts. Syncs the file first: a
 * process killed between a write and its sync leaves a commit that exists only in the page cache, and the
 * node would otherwise report that commit as durable.
 */
function scanWal(path: string): CommittedWal & { readonly salts: Buffer } {
  if (!exists(path)) return { end: 0, frame: 0, salts: Buffer.alloc(0) };
  const wal = openSync(path, 'r');
  try {
    return scanOpenWal(wal);
  } finally {
    closeSync(wal);
  }
}

function scanOpenWal(wal: number): ReturnType<typeof scanWal> {
  fdatasyncSync(wal);
  const piece = Buffer.allocUnsafe(PIECE_BYTES);
  let [from, length] = [0, 0];
  const read = (at: number, bytes: number) => {
    if (at < from || at + bytes > from + length) {
      from = at;
      length = readSync(wal, piece, 0, PIECE_BYTES, at);
    }
    return piece.subarray(at - from, Math.min(at - from + bytes, length));
  };
  const salts = Buffer.from(read(SALTS_AT, 8));
  return { ...readCommittedWal(read), salts };
}
