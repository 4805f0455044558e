import type { SpaceUse } from '../../core/store/store.ts';
import { Ballast } from './ballast.ts';
import { probeFindsNoSpace } from './disk-space.ts';

export interface VolumeSpace {
  readonly totalBytes: number;
  readonly freeBytes: number;
}

/** What the reserve needs of an open store. */
export interface ReservedStore {
  readOnly: boolean;
  /** The space that the writes since opening can have taken. */
  readonly bytesWritten: number;
  /** Returns whether the disk accepts a commit of this size. */
  canWrite(bytes: number): boolean;
}

/** The space that a store's files take, and the ways to limit it. */
export interface StoreSpace {
  /** The size of the store's files on disk. */
  ownBytes(): number;
  /** What the files can grow by without another write, in a checkpoint or a compaction. */
  growthBytes(): number;
  /** The space in the files that new rows can use. */
  reusableBytes(): number;
  /** Absent if commits never reuse the space of the WAL. */
  readonly wal?: ReusedWal;
  /** Tells the store whether the volume needs its reusable space. */
  setSpaceNeeded?(isNeeded: boolean): void;
}

export interface ReusedWal {
  bytes(): number;
  checkpoint(): void;
  /** Checkpoints, and returns the WAL's space to the volume. */
  empty(): void;
}

const MIB = 1024 * 1024;
/** Measuring after less would cost a full node a checkpoint for every delete. */
const STEP_BYTES = 128 * 1024;

function reserveOf(volumeBytes: number): number {
  return Math.min(64 * MIB, Math.max(2 * MIB, volumeBytes / 8), volumeBytes / 4);
}

/**
 * Keeps the last part of a volume for the writes that free space. The room of a store is the volume's free space, the
 * reusable space in its files, and its ballast, less what its files can grow by. As the room shrinks, the store refuses one use after another:
 *
 *     the reserve         values     the store is full, until it has an eighth more
 *     half of it          copies
 *     at most 1 MiB       deletes    what is left serves votes, sweeps and other writes that take no lasting space
 *
 * Between measurements, each write counts with the most that it can take, so a put costs no system call.
 */
export class Reserve {
  isFull = false;
  /** As of the last measurement. */
  roomBytes = Number.POSITIVE_INFINITY;
  private readonly store: ReservedStore;
  private readonly space: StoreSpace;
  private readonly path: string;
  private readonly ballast: Ballast;
  private bytes = 0;
  /** The size that the WAL can reach. */
  private walRoomBytes = Number.POSITIVE_INFINITY;
  /** The store's `bytesWritten` at the last measurement, and when the next is due. */
  private measuredAt = 0;
  private dueAt = 0;
  /** The size of the store's files at which a write failed although the volume had space. */
  private quotaBytes = Number.POSITIVE_INFINITY;

  constructor(store: ReservedStore, space: StoreSpace, path: string) {
    this.store = store;
    this.space = space;
    this.path = path;
    this.ballast = new Ballast(path);
  }

  hasRoomFor(use: SpaceUse): boolean {
    const written = this.store.bytesWritten - this.measuredAt;
    const left = this.roomBytes - written;
    if (written > this.walRoomBytes) return false;
    if (use === 'values') return !this.isFull && left >= this.bytes - STEP_BYTES;
    return left >= (use === 'copies' ? this.bytes / 2 : Math.min(MIB, this.bytes / 4));
  }

  /** Whether so much has been written that the room must be measured after the commit. */
  get isDue(): boolean {
    return this.store.bytesWritten >= this.dueAt;
  }

  get isNearlyFull(): boolean {
    return this.roomBytes < 3 * this.bytes;
  }

  /** Must not be called inside a commit group. `volume` returns the space at the time of each call. */
  measure(volume: () => VolumeSpace): void {
    const { store, space, ballast } = this;
    this.bytes = reserveOf(Math.min(volume().totalBytes, this.quotaBytes));
    const spare = this.spareBytes(volume());
    // Copies can bring the spare space down to half of the reserve, and the last of them still needs its checkpoint.
    const affordable = Math.max(spare - this.bytes / 2, spare / 3);
    // A checkpoint can add the whole WAL to the file, and until it succeeds the WAL only grows.
    const wanted = Math.min(this.walBytes + 2 * MIB, this.bytes, affordable);
    ballast.resize(STEP_BYTES * Math.max(0, Math.floor(wanted / STEP_BYTES)));
    if (space.wal !== undefined && spare < 2 * this.bytes) this.limitWal(space.wal, spare);

    const spareAfter = this.spareBytes(volume());
    space.setSpaceNeeded?.(spareAfter < 2 * this.bytes);
    this.roomBytes = spareAfter + space.reusableBytes();
    this.isFull = store.readOnly || this.roomBytes < (this.isFull ? 9 / 8 : 1) * this.bytes;
    this.walRoomBytes = spareAfter - ballast.bytes + this.walBytes;
    const margin = Math.min(spareAfter - ballast.bytes, this.roomBytes - this.bytes);
    this.measuredAt = store.bytesWritten;
    this.dueAt = this.measuredAt + Math.max(STEP_BYTES, margin / 4);
  }

  /** Call it when a write has failed for lack of space. */
  onFailedWrite({ freeBytes }: VolumeSpace): void {
    this.isFull = true;
    if (freeBytes > MIB && probeFindsNoSpace(this.path)) this.quotaBytes = this.ownBytes;
  }

  /** Forgets a quota that has been raised. Only a write beyond it can show that. */
  probeQuota(): void {
    if (!this.isFull || this.quotaBytes === Number.POSITIVE_INFINITY) return;
    const beyond = Math.max(0, this.quotaBytes - this.ownBytes) + MIB;
    if (!probeFindsNoSpace(this.path, beyond)) this.quotaBytes = Number.POSITIVE_INFINITY;
  }

  close(): void {
    this.ballast.close();
  }

  /** After a checkpoint, commits reuse the WAL's space. */
  private limitWal(wal: ReusedWal, spare: number): void {
    const { store, space } = this;
    const hasChanged = store.bytesWritten > this.measuredAt || space.growthBytes() !== 0;
    if (wal.bytes() > this.bytes / 2) wal.empty();
    else if (hasChanged || store.readOnly) wal.checkpoint();
    // The WAL keeps its size, so a program that goes on filling the volume cannot take this part.
    const claim = Math.floor(Math.min(MIB, this.bytes / 4, (spare - this.ballast.bytes) / 3));
    if (wal.bytes() < claim) store.canWrite(claim);
  }

  /** Returns the space that the volume would have once the files have grown, without the ballast. */
  private spareBytes({ freeBytes }: VolumeSpace): number {
    const free = Math.min(freeBytes, this.quotaBytes - this.ownBytes);
    return free + this.ballast.bytes - this.space.growthBytes();
  }

  private get walBytes(): number {
    return this.space.wal?.bytes() ?? 0;
  }

  private get ownBytes(): number {
    return this.space.ownBytes() + this.ballast.bytes;
  }
}
