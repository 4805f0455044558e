import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';

/** One target's way through the hints that are held for it, from the first to the last. */
interface Pass {
  /** Where the next page must begin, or undefined once the last page is sent. */
  next: string | undefined;
  readonly unacked: Set<string>;
  /** The pass before did not complete, so this one may only be repeating its pages. */
  readonly isRepeat: boolean;
  /** How many passes have ended with every hint acknowledged, since the target last fell behind. */
  completed: number;
  idleTicks: number;
}

/** A target gets an offer every second, so one that has been quiet for longer is falling behind. */
const IDLE_TICKS_MAX = 3;
/** The hints of a passing fault are gone after fewer passes, and a move waits for the last of those. */
export const STEADY_PASSES = 5;

/**
 * Tells which targets keep up with their hints during one phase of a move (rule 10). While a member is full or
 * removed, every write adds a hint, so a move that waited until none is left would last as long as clients write.
 */
export class HintPasses {
  private readonly passes = new Map<string, Pass>();
  private tickedMs = Number.POSITIVE_INFINITY;

  /** Whether the target fetches all its hints again and again, so that those which are left are new. */
  keepsUp(target: string): boolean {
    const { completed = 0, idleTicks = 0 } = this.passes.get(target) ?? {};
    // Only the offer of this very tick may be unanswered.
    return completed >= STEADY_PASSES && idleTicks <= 1;
  }

  /** Records a page. `after` is empty for the first page of a pass, and `next` for the last. */
  onPage(target: string, after: FullKey, keys: readonly FullKey[], next: FullKey): void {
    if (after.length === 0) {
      const before = this.passes.get(target);
      const { completed = 0, idleTicks = 0 } = before ?? {};
      const isRepeat = before !== undefined && (before.next !== undefined || before.unacked.size > 0);
      this.passes.set(target, { next: '', unacked: new Set(), isRepeat, completed, idleTicks });
    }
    const pass = this.passes.get(target);
    if (pass?.next !== latin1(after)) return;
    pass.next = next.length === 0 ? undefined : latin1(next);
    for (const key of keys) pass.unacked.add(latin1(key));
    advance(pass);
  }

  onAck(target: string, key: FullKey): void {
    const pass = this.passes.get(target);
    if (pass?.unacked.delete(latin1(key)) === true) advance(pass);
  }

  /** Runs once a second. A target that is owed nothing cannot fall behind. */
  tick(nowMs: number, isOwed: (target: string) => boolean): void {
    // A node that was frozen has missed ticks, and its hints have waited meanwhile.
    const ticks = Math.max(1, Math.floor((nowMs - this.tickedMs) / 1_000));
    this.tickedMs = nowMs;
    for (const [target, pass] of this.passes)
      if (isOwed(target) && (pass.idleTicks += ticks) > IDLE_TICKS_MAX) pass.completed = 0;
  }
}

function advance(pass: Pass): void {
  if (pass.unacked.size > 0) return;
  if (pass.next === undefined) pass.completed++;
  // A first page can be empty. A target that fetches it every second, and never stores the next one, is falling behind.
  if (pass.next === undefined || !pass.isRepeat) pass.idleTicks = 0;
}
