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
  /** The space that the data takes, without free pages. */
  bytes(): number;
  /** Returns whether the disk accepts a commit of this size. */
  canWrite(bytes: number): boolean;
}

/** The space that a store's files take, and the ways to limit it. */
export interface StoreSpace {
  /** The size on disk, without the WAL. */
  fileBytes(): number;
  /** What `fileBytes` will be after a checkpoint. */
  checkpointedBytes(): number;
  walBytes(): number;
  checkpoint(): void;
  /** Checkpoints, and returns the WAL's space to the volume. */
  emptyWal(): void;
  /** Tells the store whether the volume needs its free pages. */
  setSpaceNeeded(isNeeded: boolean): void;
}

const MIB = 1024 * 1024;
/** Measuring after less would cost a full node a checkpoint for every delete. */
const STEP_BYTES = 128 * 1024;

function reserveOf(volumeBytes: number): number {
  return Math.min(64 * MIB, Math.max(2 * MIB, volumeBytes / 8), volumeBytes / 4);
}

/**
 * Keeps the last part of a volume for the writes that free space. The room of a store is the volume's free space, the
 * free pages of its file, and its ballast. As the room shrinks, the store refuses one use after another:
 *
 *     the reserve         values     the store is full, until it has an eighth more
 *     half of it          copies
 *     at most 1 MiB       deletes    what is left serves votes, sweeps and other writes that take no lasting space
 *
 * Between measurements, each write counts with the most that it can take, so a put costs no system call.
 */
export class Reserve {
  isFull = false;
  private readonly store: ReservedStore;
  private readonly space: StoreSpace;
  private readonly path: string;
  private readonly ballast: Ballast;
  private bytes = 0;
  private roomBytes = Number.POSITIVE_INFINITY;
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
    // A checkpoint can add the whole WAL to the file, and until it succeeds the WAL only grows.
    const wanted = Math.min(this.walBytes + 2 * MIB, this.bytes, spare - this.bytes / 2);
    ballast.resize(STEP_BYTES * Math.max(0, Math.floor(wanted / STEP_BYTES)));
    if (spare < 2 * this.bytes) this.limitWal();
    // The WAL keeps its size, so a program that goes on filling the volume cannot take this part.
    const claim = Math.floor(Math.min(MIB, this.bytes / 4, (spare - ballast.bytes) / 3));
    if (spare < 2 * this.bytes && this.walBytes < claim) store.canWrite(claim);

    const spareAfter = this.spareBytes(volume());
    space.setSpaceNeeded(spareAfter < 2 * this.bytes);
    this.roomBytes = spareAfter + space.checkpointedBytes() - store.bytes();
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
  private limitWal(): void {
    const { store, space } = this;
    const hasChanged =
      store.bytesWritten > this.measuredAt || space.checkpointedBytes() !== space.fileBytes();
    if (this.walBytes > this.bytes / 2) space.emptyWal();
    else if (hasChanged || store.readOnly) space.checkpoint();
  }

  /** Returns the space that the volume would have after a checkpoint, without the ballast. */
  private spareBytes({ freeBytes }: VolumeSpace): number {
    const free = Math.min(freeBytes, this.quotaBytes - this.ownBytes);
    return free + this.ballast.bytes - (this.space.checkpointedBytes() - this.space.fileBytes());
  }

  private get walBytes(): number {
    return this.space.walBytes();
  }

  private get ownBytes(): number {
    return this.space.fileBytes() + this.walBytes + this.ballast.bytes;
  }
}
