import type { MetricSample } from '@circlet/otel/metrics/instruments.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { TransactionResult } from '../core/transactions/contract.ts';

/** A coordinator's counts of its transactions, and of what they hold up. */
export class TransactionMetrics {
  private readonly outcomes = { committed: 0, refused: 0, contended: 0, failed: 0 };
  private readonly conflicts = { transaction: 0, single_key: 0 };
  private settled = 0;

  /** `isRefusal` says whether a failure is due to what the keys hold. */
  record(result: TransactionResult, isRefusal: boolean): void {
    if (result.kind === 'committed') this.outcomes.committed++;
    else if ('isContended' in result.failure) this.outcomes.contended++;
    else this.outcomes[isRefusal ? 'refused' : 'failed']++;
  }

  /** The core reports what happens between a request and its response as log events. */
  onLog({ event }: LogEvent): void {
    if (event === 'transaction_conflict') this.conflicts.transaction++;
    else if (event === 'atomic_blocked') this.conflicts.single_key++;
    else if (event === 'intent_settled') this.settled++;
  }

  samples(): readonly MetricSample[] {
    return [
      ...Object.entries(this.outcomes).map(([outcome, value]) => ({
        name: 'circlet.transaction.count' as const,
        value,
        attributes: { 'circlet.outcome': outcome },
      })),
      ...Object.entries(this.conflicts).map(([blocked, value]) => ({
        name: 'circlet.transaction.conflicts' as const,
        value,
        attributes: { 'circlet.blocked': blocked },
      })),
      { name: 'circlet.intent.settled', value: this.settled },
    ];
  }
}
