import { PROBLEMS } from '@circlet/shared/api/codes.ts';
import type { ProblemBody } from '@circlet/shared/api/problems.ts';
import { explanationOf } from './kv/explanation.ts';
import type { HeaderFields, Reply } from './reply.ts';
import { type Problem, statusOf } from '../service/problems.ts';

export interface ProblemWithHeaders {
  readonly problem: Problem;
  readonly headers: HeaderFields;
}

/** A handler's result: a reply, or a problem that becomes a reply once it has been logged. */
export type HandlerResult = Reply | ProblemWithHeaders;

export function problemBody(problem: Problem, traceId: string): ProblemBody {
  const { code, detail, status: _status, retryAfterMs: _retryAfterMs, reports, ...rest } = problem;
  return {
    type: `urn:circlet:problem:${code}`,
    title: PROBLEMS[code].title,
    status: statusOf(problem),
    code,
    detail,
    traceId,
    ...rest,
    ...(reports === undefined ? {} : { explain: explanationOf(traceId, reports) }),
  };
}

export function problemReply(problem: Problem, traceId: string, headers: HeaderFields = {}): Reply {
  const all: HeaderFields = {
    'Content-Type': 'application/problem+json',
    'Cache-Control': 'no-store',
    ...headers,
  };
  if (problem.code === 'unauthorized') all['WWW-Authenticate'] = 'Bearer';
  if (problem.retryAfterMs !== undefined)
    all['Retry-After'] = `${Math.max(1, Math.ceil(problem.retryAfterMs / 1000))}`;
  return { status: statusOf(problem), headers: all, body: JSON.stringify(problemBody(problem, traceId)) };
}
