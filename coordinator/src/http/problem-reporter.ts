import type { ProblemBody } from '@circlet/api/problems.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { Call } from './request.ts';
import { withCause } from '../service/outage.ts';
import type { ClusterView } from '../service/port.ts';
import { type Problem, statusOf } from '../service/problems.ts';
import { problemBody, problemReply } from './problem-response.ts';
import type { HeaderFields, Reply } from './reply.ts';

/**
 * Where a problem leaves the pod: as an answer to the client and as one line for the operator, under one trace id. The
 * line says what kind of problem it was and never what was sent: no key, value, token or path.
 */
export interface ProblemReporterOptions {
  readonly log: (notice: LogEvent) => void;
  /** Asked for the cause when replicas were missing. */
  readonly port: { readonly cluster: ClusterView };
}

export class ProblemReporter {
  private readonly options: ProblemReporterOptions;

  constructor(options: ProblemReporterOptions) {
    this.options = options;
  }

  reply(call: Call, route: string, met: Problem, headers?: HeaderFields): Reply {
    const problem = withCause(met, this.options.port.cluster);
    const { traceId } = call;
    const { code, reason } = problem;
    const fields = { code, status: statusOf(problem), route, method: call.method, traceId };
    this.options.log({
      level: levelOf(problem),
      event: 'http_problem',
      fields: reason === undefined ? fields : { ...fields, reason },
    });
    return problemReply(problem, traceId, headers);
  }

  /** One line for all that went wrong in a batch: how often each code. */
  batch(call: Call, problems: readonly Problem[]): readonly ProblemBody[] {
    if (problems.length === 0) return [];
    const { traceId } = call;
    const counts: Record<string, number> = {};
    for (const { code } of problems) counts[code] = (counts[code] ?? 0) + 1;
    const level =
      problems.map(levelOf).toSorted((a, b) => SEVERITY.indexOf(b) - SEVERITY.indexOf(a))[0] ?? 'info';
    this.options.log({ level, event: 'http_batch_problems', fields: { ...counts, traceId } });
    return problems.map((problem) => problemBody(withCause(problem, this.options.port.cluster), traceId));
  }

  /** Something that must not happen did. The stack goes here, and nowhere else. */
  alarm(event: string, error: unknown, traceId?: string): void {
    const stack = error instanceof Error ? (error.stack ?? error.name) : 'not an Error';
    this.options.log({ level: 'alarm', event, fields: { stack, ...(traceId && { traceId }) } });
  }
}

const SEVERITY: readonly LogEvent['level'][] = ['debug', 'info', 'warn', 'alarm'];

function levelOf(problem: Problem): LogEvent['level'] {
  if (problem.code === 'internal') return 'alarm';
  if (statusOf(problem) >= 500) return 'warn';
  // Ordinary answers of a store.
  return problem.code === 'not_found' || problem.code === 'precondition_failed' ? 'debug' : 'info';
}
