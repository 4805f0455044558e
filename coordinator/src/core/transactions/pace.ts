import { TRANSACTION_KEYS_MAX } from '@circlet/shared/transaction/limits.ts';
import type { Tenant } from '../admission/tenant.ts';
import { lastStartOf, type Scope } from '../atomic/scope.ts';
import type { Flow } from '../flow/flow.ts';

/** Within this share of its timeout a transaction always begins, so that the pace is measured again. */
const FRESH_SHARE = 1 / 10;
/** A fast attempt lowers the estimate only to this share, because attempts vary, and a late one costs more than a refusal. */
const DECAY = 0.9;

/** How fast the nodes serve the transactions of one queue: a key's, or a tenant's (rules 54 and 59). */
export class QueuePace {
  /** How many keys the next group may have. */
  keysMax = TRANSACTION_KEYS_MAX;
  /** How long the next attempt may take. */
  attemptMs = 0;
  private lastMs = 0;

  /**
   * Under overload the first in a queue have least time. If they began, they would store intents and then time out, and the
   * next would be just as late.
   */
  isTooLate(scope: Scope, nowMs: number): boolean {
    const waitedMs = nowMs - (scope.deadlineMs - scope.timeoutMs);
    return waitedMs > FRESH_SHARE * scope.timeoutMs && nowMs + this.attemptMs > lastStartOf(scope);
  }

  recordAttempt(tookMs: number): void {
    // One slow attempt may only have met a pause of the nodes.
    this.attemptMs = Math.max(DECAY * this.attemptMs, Math.min(this.lastMs, tookMs));
    this.lastMs = tookMs;
  }

  /** An attempt of another queue can show that the nodes are fast again. If it was slow, that may be due to its own keys. */
  recordOtherAttempt(tookMs: number): void {
    if (tookMs < this.attemptMs) this.recordAttempt(tookMs);
  }

  /** Gives the next group as many keys as the nodes would have held in `allowedMs`. */
  recordHolds(keys: number, tookMs: number, allowedMs: number): void {
    this.keysMax = Math.min(TRANSACTION_KEYS_MAX, Math.floor((keys * allowedMs) / Math.max(1, tookMs)));
  }
}

/** Keeps a pace for each tenant while it has transactions, so that one tenant's slow ones cost another nothing. */
export class TenantPaces {
  private readonly tenants = new Map<string, { readonly pace: QueuePace; users: number }>();

  *using<T>({ caller, bucket }: Tenant, flow: (pace: QueuePace) => Flow<T>): Flow<T> {
    const name = `${bucket}/${caller}`;
    const tenant = this.tenants.getOrInsertComputed(name, () => ({ pace: new QueuePace(), users: 0 }));
    tenant.users++;
    try {
      return yield* flow(tenant.pace);
    } finally {
      tenant.users--;
      if (tenant.users === 0) this.tenants.delete(name);
    }
  }
}
