import type { HintFailureReason } from '@circlet/shared/protocol/node-node/hint.ts';

/**
 * Remembers the last hint delivery error for each target, for operators. It is purely diagnostic, and is lost
 * on restart.
 */
export class HintDeliveryErrors {
  private readonly last = new Map<string, { readonly why: HintFailureReason; readonly atMs: number }>();
  /** For each target, the time of the first offer that it has not answered with a pull. */
  private readonly unansweredSinceMs = new Map<string, number>();

  record(target: string, why: HintFailureReason, atMs: number): void {
    this.last.set(target, { why, atMs });
    if (why !== 'silent') this.unansweredSinceMs.delete(target);
  }

  onOffer(target: string, nowMs: number): void {
    const sinceMs = this.unansweredSinceMs.get(target);
    if (sinceMs === undefined) this.unansweredSinceMs.set(target, nowMs);
    else if (nowMs - sinceMs > SILENT_MS) this.record(target, 'silent', nowMs);
  }

  onPull(target: string): void {
    this.unansweredSinceMs.delete(target);
  }

  lastFor(target: string, nowMs: number): { why: HintFailureReason; agoMs: number } | undefined {
    const last = this.last.get(target);
    return last && { why: last.why, agoMs: Math.max(0, Math.floor(nowMs - last.atMs)) };
  }

  /** Forgets the errors of targets for which no hints are left. */
  retain(hasHints: (target: string) => boolean): void {
    for (const map of [this.last, this.unansweredSinceMs])
      for (const target of map.keys()) if (!hasHints(target)) map.delete(target);
  }
}

/** Offers go out every second, and a target answers at once or when its previous pull has ended. */
const SILENT_MS = 5_000;
