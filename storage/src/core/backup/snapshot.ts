import { isAtomicKey } from '@circlet/shared/atomic/key.ts';
import type { StoredRow } from '../replica/replica.ts';
import { decodeRow, encodeRow, type Row, stampOf } from '../store/row.ts';
import {
  cursorAfter,
  type Entry,
  type Locator,
  RING_END,
  type ScanLimits,
  type ScanResult,
} from '../store/store.ts';
import type { BackupOrigin } from './restored-store.ts';

/** The reap rounds that a copy reflects. They are fixed with its oldest row. */
export interface CopyStart {
  readonly origin: BackupOrigin | undefined;
  readonly prunedRow: (at: Locator, value: Uint8Array) => Uint8Array | undefined;
}

/** `gaps`: the node may have forgotten a vote, so for some key it counts as absent. */
export type CutState = 'whole' | 'gaps';

/** The most memory for saved rows that the backup location has not taken yet. */
export const SAVED_BYTES_MAX = 64 * 2 ** 20;
const ENTRY_OVERHEAD_BYTES = 400;
const FILTER_SLOTS = 2 ** 20;

/**
 * A node's atomic rows as they were at one moment, by copy on write (rule 56). Before a row that the copier has not
 * reached first changes, the snapshot saves it. The copier takes the saved rows at each turn, and leaves out the
 * stored rows that are newer than the snapshot. Their stamps show that, so memory does not grow with their number.
 *
 * If the location is too slow for the saved rows, the snapshot is given up, and the copier takes rows as they are.
 */
export class Snapshot {
  /** Undefined once the snapshot has been given up. */
  state: CutState | undefined = 'whole';
  readonly wallMs: number;
  readonly start: CopyStart;
  private readonly stamp: number;
  private lastStamp: number;
  /**
   * Marks the ring positions of changed rows, with false positives. A disk that has lost its record of the stamps
   * issues them again, and an old row must not pass for a new one.
   */
  private readonly changed = new Uint8Array(FILTER_SLOTS);
  private readonly saved: Entry[] = [];
  private savedBytes = 0;
  private scannedPrefix = 0;

  /** `stamp` is the last that the node has issued (`changes/stamps.ts`). */
  constructor(stamp: number, wallMs: number, start: CopyStart) {
    this.start = start;
    this.stamp = stamp;
    this.lastStamp = stamp;
    this.wallMs = wallMs;
  }

  get savedRows(): number {
    return this.saved.length;
  }

  /** Must be called for every write or deletion of a row. `lastStamp` includes that write. */
  onChanged({ prefix, key }: Locator, before: StoredRow, lastStamp: number): void {
    if (this.state === undefined || prefix < this.scannedPrefix || !isAtomicKey(key)) return;
    if (before === 'corrupt' || (before !== undefined && !this.isNewer(prefix, before)))
      this.save({ prefix, key: Uint8Array.from(key) }, before);
    this.changed[prefix % FILTER_SLOTS] = 1;
    this.lastStamp = Math.max(this.lastStamp, lastStamp);
  }

  /** Takes the next scan of the rows, and returns the entries that belong in the backup. */
  onScanned(found: ScanResult): readonly Entry[] {
    const { entries } = found;
    this.scannedPrefix = cursorAfter(found)?.prefix ?? RING_END;
    if (this.state === undefined) return entries;
    return entries.filter((entry) => {
      if (entry.kind === 'found' && !isAtomicKey(entry.at.key)) return true;
      const row = entry.kind === 'found' ? decodeRow(entry.value) : 'corrupt';
      if (row !== 'corrupt' && this.isNewer(entry.at.prefix, row)) return false;
      this.noteIfSuspect(row);
      return true;
    });
  }

  /** Removes and returns some of the saved rows. */
  take(limits: ScanLimits): readonly Entry[] {
    const taken: Entry[] = [];
    const restBytes = this.savedBytes - limits.bytes;
    while (taken.length < limits.entries && this.savedBytes > restBytes) {
      const entry = this.saved.pop();
      if (entry === undefined) break;
      this.savedBytes -= bytesOf(entry);
      taken.push(entry);
    }
    return taken;
  }

  noteGap(): void {
    this.state &&= 'gaps';
  }

  /** The rows that are already saved stay, because the copier may have passed them. */
  giveUp(): void {
    this.state = undefined;
  }

  private isNewer(prefix: number, row: Row): boolean {
    const stamp = stampOf(row);
    return stamp > this.stamp && stamp <= this.lastStamp && this.changed[prefix % FILTER_SLOTS] === 1;
  }

  private save(at: Locator, row: Row | 'corrupt'): void {
    // The encoder's result shares a buffer with other data, which a saved row must not keep alive.
    const entry: Entry =
      row === 'corrupt'
        ? { kind: 'corrupt', at }
        : { kind: 'found', at, value: new Uint8Array(encodeRow(row)) };
    this.noteIfSuspect(row);
    this.saved.push(entry);
    this.savedBytes += bytesOf(entry);
    if (this.savedBytes > SAVED_BYTES_MAX) this.giveUp();
  }

  private noteIfSuspect(row: Row | 'corrupt'): void {
    if (row === 'corrupt' || row.suspectSince !== undefined) this.noteGap();
  }
}

function bytesOf(entry: Entry): number {
  return ENTRY_OVERHEAD_BYTES + entry.at.key.length + (entry.kind === 'found' ? entry.value.length : 0);
}
