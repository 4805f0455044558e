import type { ProblemBody } from '@circlet/shared/api/problems.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { HttpRequest } from './request.ts';
import { withCause } from '../service/outage.ts';
import type { ClusterView } from '../service/port.ts';
import { type Problem, statusOf } from '../service/problems.ts';
import { problemBody, problemReply } from './problem-response.ts';
import type { HeaderFields, Reply } from './reply.ts';

export interface ProblemReporterOptions {
  readonly log: (event: LogEvent) => void;
  /** Used to find the cause when replicas were missing. */
  readonly port: { readonly cluster: ClusterView };
}

/**
 * Turns a problem into a response for the client and a log line for the operator, under one trace id. The
 * line gives the kind of problem and never request data: no key, value, token or path.
 */
export class ProblemReporter {
  private readonly options: ProblemReporterOptions;

  constructor(options: ProblemReporterOptions) {
    this.options = options;
  }

  reply(request: HttpRequest, route: string, original: Problem, headers?: HeaderFields): Reply {
    const problem = withCause(original, this.options.port.cluster);
    this.log(request, route, problem);
    const isUnsupportedPatch = problem.code === 'unsupported_media_type' && request.method === 'PATCH';
    return problemReply(
      problem,
      request.traceId,
      isUnsupportedPatch ? { ...headers, ...ACCEPT_PATCH } : headers,
    );
  }

  log(request: HttpRequest, route: string, problem: Problem): void {
    const { traceId } = request;
    const { code, reason } = problem;
    const fields = { code, status: statusOf(problem), route, method: request.method, traceId };
    this.options.log({
      level: levelOf(problem),
      event: 'http_problem',
      fields: reason === undefined ? fields : { ...fields, reason },
    });
  }

  /** Logs one line with the count of each problem code in a batch, and returns the problems' JSON bodies. */
  batch(request: HttpRequest, problems: readonly Problem[]): readonly ProblemBody[] {
    if (problems.length === 0) return [];
    const { traceId } = request;
    const counts: Record<string, number> = {};
    for (const { code } of problems) counts[code] = (counts[code] ?? 0) + 1;
    const level =
      problems.map(levelOf).toSorted((a, b) => SEVERITY.indexOf(b) - SEVERITY.indexOf(a))[0] ?? 'info';
    this.options.log({ level, event: 'http_batch_problems', fields: { ...counts, traceId } });
    return problems.map((problem) => problemBody(withCause(problem, this.options.port.cluster), traceId));
  }

  /** Logs an unexpected error. The stack goes only to the log, never to a client. */
  alarm(event: string, error: unknown, traceId?: string): void {
    const stack = error instanceof Error ? (error.stack ?? error.name) : 'not an Error';
    this.options.log({ level: 'alarm', event, fields: { stack, ...(traceId && { traceId }) } });
  }
}

/** RFC 5789, section 2.2. */
const ACCEPT_PATCH: HeaderFields = { 'Accept-Patch': 'application/json' };

const SEVERITY: readonly LogEvent['level'][] = ['debug', 'info', 'warn', 'alarm'];

function levelOf(problem: Problem): LogEvent['level'] {
  if (problem.code === 'internal') return 'alarm';
  if (statusOf(problem) >= 500) return 'warn';
  // These are normal results in a key-value store.
  return ['not_found', 'precondition_failed', 'lock_held'].includes(problem.code) ? 'debug' : 'info';
}
