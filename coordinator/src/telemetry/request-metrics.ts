import type { Reading } from '@circlet/otel/metrics/instruments.ts';
import { AMOUNTS, DURATIONS, Histogram } from '@circlet/shared/histogram.ts';
import type { ClientAnswer, Failure } from '../core/client.ts';

/** What a coordinator counts of its clients' requests: plain numbers, read when somebody looks. */
export class RequestFigures {
  /** All from the start: `rate()` does not see what a series has when it first appears. */
  private readonly durations = {
    get: byOutcome(),
    put: byOutcome(),
    delete: byOutcome(),
    list: byOutcome(),
    batch: byOutcome(),
    other: byOutcome(),
  };
  private readonly outcomes: Record<QuorumOutcome, number> = {
    met: 0,
    gave_way: 0,
    quorum_unavailable: 0,
    timeout: 0,
    stale_replicas: 0,
    overloaded: 0,
    refused: 0,
    internal: 0,
  };
  private readonly siblings = new Histogram(AMOUNTS);

  /** An answer has gone out: `seconds` after its request's head had come. */
  served(operation: OperationName, status: number, seconds: number): void {
    const outcome = status < 400 ? 'ok' : status < 500 ? 'refused' : 'failed';
    this.durations[operation][outcome].add(seconds);
  }

  answered(answer: ClientAnswer): void {
    this.outcomes[outcomeOf(answer)]++;
    if (answer.kind === 'read') this.siblings.add(answer.reading.state.siblings.length);
  }

  readings(): readonly Reading[] {
    return [
      ...Object.entries(this.durations).flatMap(([operation, outcomes]) =>
        Object.entries(outcomes).map(([outcome, histogram]) => ({
          name: 'circlet.request.duration' as const,
          value: histogram,
          attributes: { 'circlet.operation': operation, 'circlet.outcome': outcome },
        })),
      ),
      ...Object.entries(this.outcomes).map(([outcome, value]) => ({
        name: 'circlet.quorum.count' as const,
        value,
        attributes: { 'circlet.quorum.outcome': outcome },
      })),
      { name: 'circlet.sibling.count', value: this.siblings },
    ];
  }
}

export type OperationName = 'get' | 'put' | 'delete' | 'list' | 'batch' | 'other';

function byOutcome() {
  return {
    ok: new Histogram(DURATIONS),
    refused: new Histogram(DURATIONS),
    failed: new Histogram(DURATIONS),
  };
}

type QuorumOutcome =
  | 'met'
  | 'gave_way'
  | 'quorum_unavailable'
  | 'timeout'
  | 'stale_replicas'
  | 'overloaded'
  | 'refused'
  | 'internal';

function outcomeOf(answer: ClientAnswer): QuorumOutcome {
  if (answer.kind === 'failed') return OUTCOMES[answer.failure.code];
  return answer.kind === 'read' && answer.gaveWay === true ? 'gave_way' : 'met';
}

/** `refused`: enough replicas answered, and that is why. */
const OUTCOMES: Readonly<Record<Failure['code'], QuorumOutcome>> = {
  quorum_unavailable: 'quorum_unavailable',
  timeout: 'timeout',
  stale_replicas: 'stale_replicas',
  overloaded: 'overloaded',
  internal: 'internal',
  precondition_failed: 'refused',
  too_many_siblings: 'refused',
  history_full: 'refused',
  idempotency_mismatch: 'refused',
  sequence_passed: 'refused',
};
