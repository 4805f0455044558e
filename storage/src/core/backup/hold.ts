import { assert } from '@circlet/shared/assert.ts';
import type { Table } from '../store/store.ts';
import type { Snapshot } from './snapshot.ts';

/** A copy that makes no progress for this long loses its hold, so that the node can delete again. */
const STUCK_MS = 10 * 60_000;

/**
 * What a node must not delete, because a cluster backup has yet to copy it (rule 32).
 *
 *     none --begin--> waiting --beginCopying--> hints --onCopied--> rows --end--> none
 *
 * The barrier reports the first two events, and the copier the last two. The barrier also ends a hold that it gives up.
 * A process has one hold, because the copier goes on when the host rebuilds the node's machine.
 */
export class BackupHold {
  /** The atomic rows to copy, from the moment at which the participants are known (rule 56). */
  snapshot: Snapshot | undefined;
  private phase: 'none' | 'waiting' | Table = 'none';
  /** The first tick since the copy last advanced. */
  private stalledSinceMs: number | undefined;

  /** Whether the node waits for the other members to hold. */
  get isWaiting(): boolean {
    return this.phase === 'waiting';
  }

  get keepsRows(): boolean {
    return this.phase !== 'none';
  }

  /** Hints are copied first, so they are kept only briefly. */
  get keepsHints(): boolean {
    return this.phase === 'waiting' || this.phase === 'hints';
  }

  begin(): void {
    assert(!this.isCopying, 'a node makes one backup at a time');
    this.phase = 'waiting';
  }

  beginCopying(): void {
    assert(this.isWaiting, 'a node holds before it copies its part');
    this.phase = 'hints';
    this.stalledSinceMs = undefined;
  }

  /** A backup that stands alone, or has lost its hold, does not get one by this. */
  onCopied(table: Table): void {
    if (!this.isCopying) return;
    this.phase = table;
    this.stalledSinceMs = undefined;
  }

  tick(monoMs: number): void {
    if (!this.isCopying) return;
    this.stalledSinceMs ??= monoMs;
    if (monoMs - this.stalledSinceMs > STUCK_MS) this.end();
  }

  end(): void {
    this.phase = 'none';
    this.snapshot?.giveUp();
    this.snapshot = undefined;
  }

  private get isCopying(): boolean {
    return this.phase === 'hints' || this.phase === 'rows';
  }
}
