import {
  closeSync,
  constants,
  existsSync,
  fdatasyncSync,
  openSync,
  readSync,
  rmSync,
  statSync,
  writeSync,
} from 'node:fs';
import type { DatabaseSync, StatementSync } from 'node:sqlite';
import { crc32 } from 'node:zlib';
import { type CommittedLog, committedIn, FRAME_HEADER, LOG_HEADER } from './wal.ts';
import { readSynced } from './read-synced.ts';

/**
 * Up to where the write-ahead log was acknowledged, noted in a file of its own. To SQLite a log ends at the first frame whose checksum is
 * wrong, and it says nothing: one flipped bit, and commits are gone that others were told of; or, once the log has been brought into the
 * database, what is left of it is laid over newer pages. With the note the next process finds out.
 *
 *     growing     --enough of it--> checking in     --all is in the database--> checked in --commit: it begins anew--> growing
 *     cut: older                    cut: a mixture                              worthless
 *
 * A note of `growing` is not synced: after a power cut it may be older than the log, and asks for less then. The others are, before
 * SQLite does what they say.
 */
export class WalWatermark {
  private readonly logPath: string;
  private readonly file: number;
  private log: number | undefined;
  private readonly checkpoint: StatementSync;
  private readonly checkpointFrames: number;
  private readonly note = Buffer.alloc(NOTE_BYTES);
  private readonly head = Buffer.alloc(LOG_HEADER);
  /** Undefined before the first commit of a life that found a log: until then the note of the last one holds. */
  private state: State | undefined;
  /** Behind the last commit, bytes. */
  private end = 0;
  private frame = 0;
  /** All is in the database, and there was no room to note it. */
  private isUnsaid = false;

  /**
   * What has become of the log since. Asked before SQLite opens it, and removes one that is worthless: `cut` has lost its last commits,
   * `mixed` has left a database of which nothing can be believed.
   */
  static examine(path: string): 'whole' | 'cut' | 'mixed' {
    const { end, salts } = recovered(logOf(path));
    const note = readSynced(noteOf(path));
    if (note.length !== NOTE_BYTES || note.readUInt32BE(CHECK_AT) !== crc32(note.subarray(0, CHECK_AT)))
      return 'whole';
    const isSame = salts.equals(note.subarray(0, 8));
    const state = note.readUInt32BE(STATE_AT);
    if (state === CHECKED_IN) {
      if (isSame && end < note.readUInt32BE(END_AT)) rmSync(logOf(path));
      return 'whole';
    }
    if (isSame && end >= note.readUInt32BE(END_AT)) return 'whole';
    return state === GROWING ? 'cut' : 'mixed';
  }

  /** SQLite has brought the log into the database and removed it, when the store could not be opened after all. */
  static closed(path: string): void {
    if (!existsSync(logOf(path))) rmSync(noteOf(path), { force: true });
  }

  /** Of the store that is open there. */
  constructor(path: string, database: DatabaseSync, checkpointFrames: number) {
    this.logPath = logOf(path);
    this.checkpointFrames = checkpointFrames;
    this.checkpoint = database.prepare('PRAGMA wal_checkpoint');
    this.file = openSync(noteOf(path), constants.O_RDWR | constants.O_CREAT, 0o600);
    if (!existsSync(this.logPath) || statSync(this.logPath).size === 0) this.state = CHECKED_IN;
  }

  /** To be called after every commit, before anybody is told of it. One that changed no byte is not in the log. */
  committed(): void {
    // Behind the last life's frames nothing is counted.
    if (this.state === undefined) {
      this.checkIn();
      return;
    }
    this.log ??= openSync(this.logPath, 'r');
    if (this.state === CHECKED_IN && !this.hasBegun(this.log)) return;
    if (!this.hasGrown(this.log)) return;
    // While some of the log is in the database, as the disk was full, all of it is needed, with what it grows by meanwhile.
    if (this.state === CHECKING_IN || this.end >= LOG_HEADER + this.checkpointFrames * this.frame)
      this.checkIn();
    else this.tell(GROWING);
  }

  /** Brings all that is in the log into the database. */
  checkIn(): void {
    if (this.state === undefined) {
      const { end, frame, salts } = recovered(this.logPath);
      salts.copy(this.note);
      this.end = end;
      this.frame = frame;
    }
    this.tell(CHECKING_IN);
    fdatasyncSync(this.file);
    if (!this.isBroughtIn()) return;
    this.isUnsaid = true;
    this.beforeCommit();
  }

  /** The next commit begins the log anew: the note has to say before that all of the old one is in the database. */
  beforeCommit(): void {
    if (!this.isUnsaid) return;
    this.tell(CHECKED_IN);
    fdatasyncSync(this.file);
    this.isUnsaid = false;
  }

  close(): void {
    closeSync(this.file);
    if (this.log !== undefined) closeSync(this.log);
  }

  private isBroughtIn(): boolean {
    try {
      const { busy, log, checkpointed } = this.checkpoint.get() as Record<string, number>;
      return busy === 0 && log === checkpointed;
    } catch (error) {
      // The database has to grow for it, and the disk may be full; or somebody reads at this moment.
      const code = error instanceof Error && 'errcode' in error ? error.errcode : undefined;
      if (code === SQLITE_FULL || code === SQLITE_LOCKED) return false;
      throw error;
    }
  }

  /** The first commit since has written the header of a log that is new, with salts of its own. */
  private hasBegun(log: number): boolean {
    if (readSync(log, this.head, 0, LOG_HEADER, 0) < LOG_HEADER) return false;
    const salts = this.head.subarray(SALTS_AT, SALTS_AT + 8);
    if (salts.equals(this.note.subarray(0, 8))) return false;
    salts.copy(this.note);
    this.frame = FRAME_HEADER + this.head.readUInt32BE(PAGE_SIZE_AT);
    this.end = LOG_HEADER;
    return true;
  }

  /** Whether a commit has been added behind the last one: `end` is behind it then. */
  private hasGrown(log: number): boolean {
    for (let at = this.end; this.isNext(log, at); at += this.frame) {
      if (this.head.readUInt32BE(COMMIT_AT) === 0) continue;
      this.end = at + this.frame;
      return true;
    }
    return false;
  }

  /** Whether a frame of this log lies there; `head` is its header then. */
  private isNext(log: number, at: number): boolean {
    if (readSync(log, this.head, 0, FRAME_HEADER, at) < FRAME_HEADER) return false;
    return this.head.compare(this.note, 0, 8, FRAME_SALTS_AT, FRAME_SALTS_AT + 8) === 0;
  }

  private tell(state: State): void {
    this.state = state;
    this.note.writeUInt32BE(this.end, END_AT);
    this.note.writeUInt32BE(state, STATE_AT);
    this.note.writeUInt32BE(crc32(this.note.subarray(0, CHECK_AT)), CHECK_AT);
    writeSync(this.file, this.note, 0, NOTE_BYTES, 0);
  }
}

export const noteOf = (path: string) => `${path}.log-end`;
const logOf = (path: string) => `${path}-wal`;

type State = typeof GROWING | typeof CHECKING_IN | typeof CHECKED_IN;
const GROWING = 1;
const CHECKING_IN = 2;
const CHECKED_IN = 3;

// The note: the salts of the log, where it ends, what is being done with it, and a checksum.
const END_AT = 8;
const STATE_AT = 12;
const CHECK_AT = 16;
const NOTE_BYTES = 20;
// In the header of a log, and of a frame.
const PAGE_SIZE_AT = 8;
const SALTS_AT = 16;
const COMMIT_AT = 4;
const FRAME_SALTS_AT = 8;

const SQLITE_LOCKED = 6;
const SQLITE_FULL = 13;
/** Read at once. A log can be larger than memory. */
const PIECE_BYTES = 1 << 20;

/**
 * What SQLite will find in a log, and its salts. Synced first: a process that was killed between its last write and the sync has left
 * a commit that only the page cache has. SQLite would believe it, and whoever asks for it be told that it is there.
 */
function recovered(path: string): CommittedLog & { readonly salts: Buffer } {
  if (!existsSync(path)) return { end: 0, frame: 0, salts: Buffer.alloc(0) };
  const log = openSync(path, 'r');
  try {
    fdatasyncSync(log);
    const piece = Buffer.allocUnsafe(PIECE_BYTES);
    let [from, length] = [0, 0];
    const read = (at: number, bytes: number) => {
      if (at < from || at + bytes > from + length) {
        from = at;
        length = readSync(log, piece, 0, PIECE_BYTES, at);
      }
      return piece.subarray(at - from, Math.min(at - from + bytes, length));
    };
    const salts = Buffer.from(read(SALTS_AT, 8));
    return { ...committedIn(read), salts };
  } finally {
    closeSync(log);
  }
}
