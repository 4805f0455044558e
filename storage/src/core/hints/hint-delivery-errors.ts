import type { SetbackReason } from '@circlet/shared/protocol/hint.ts';

/** What last went wrong in handing hints over, for operators. Nothing rests on it, and the next life begins anew. */
export class HintDeliveryErrors {
  private readonly last = new Map<string, { readonly why: SetbackReason; readonly atMs: number }>();
  /** Since when a node has been offered hints and has not asked for any. */
  private readonly unheard = new Map<string, number>();

  met(target: string, why: SetbackReason, atMs: number): void {
    this.last.set(target, { why, atMs });
    if (why !== 'silent') this.unheard.delete(target);
  }

  offered(target: string, nowMs: number): void {
    const sinceMs = this.unheard.get(target);
    if (sinceMs === undefined) this.unheard.set(target, nowMs);
    else if (nowMs - sinceMs > SILENT_MS) this.met(target, 'silent', nowMs);
  }

  heard(target: string): void {
    this.unheard.delete(target);
  }

  of(target: string, nowMs: number): { why: SetbackReason; agoMs: number } | undefined {
    const last = this.last.get(target);
    return last && { why: last.why, agoMs: Math.max(0, Math.floor(nowMs - last.atMs)) };
  }

  /** Whoever is owed nothing any more has had no setback. */
  keep(isOwed: (target: string) => boolean): void {
    for (const map of [this.last, this.unheard])
      for (const target of map.keys()) if (!isOwed(target)) map.delete(target);
  }
}

/** Offers come every second, and are answered at once or when the pull before is over. */
const SILENT_MS = 5_000;
