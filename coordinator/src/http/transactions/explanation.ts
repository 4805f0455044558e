import type { Explanation } from '@circlet/shared/api/explanation.ts';
import type { OperationReport } from '../../core/rpc/report.ts';
import type { AttemptReport } from '../../core/transactions/contract.ts';
import { explanationOf } from '../kv/explanation.ts';

/** These keep the explanation within the 16 KiB of headers that clients accept. */
const STEPS_MAX = 10;
const ATTEMPTS_MAX = 8;

/** Returns the last steps, and before all others those of the operation that failed. */
export function stepsToShow(
  reports: readonly OperationReport[],
  failed: number | undefined,
): readonly OperationReport[] {
  const ofFailed = reports.filter(({ step }) => failed !== undefined && step?.operation === failed).slice(-2);
  const others = reports.filter((report) => !ofFailed.includes(report)).slice(ofFailed.length - STEPS_MAX);
  return reports.filter((report) => ofFailed.includes(report) || others.includes(report));
}

export function transactionExplanationOf(
  traceId: string,
  reports: readonly OperationReport[],
  attempts: readonly AttemptReport[],
  failed: number | undefined,
): Explanation {
  const shown = stepsToShow(reports, failed);
  const all = attempts.map(({ afterMs, tookMs, outcome, blocked }, attempt) => ({
    attempt,
    afterMs: Math.round(afterMs),
    tookMs: Math.round(tookMs),
    outcome,
    blocked: blocked.map(({ operation }) => operation),
  }));
  return {
    ...explanationOf(traceId, shown),
    ...(shown.length < reports.length && { operationsOmitted: reports.length - shown.length }),
    attempts: all.slice(-ATTEMPTS_MAX),
  };
}
