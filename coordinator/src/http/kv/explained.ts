import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { OperationReport } from '../../core/rpc/report.ts';
import type { Problem } from '../../service/problems.ts';
import { bucketOf } from '../parse/key-path.ts';
import type { HandlerResult } from '../problem-response.ts';
import type { HttpRequest } from '../request.ts';
import { explanationOf } from './explanation.ts';

export const EXPLAIN_HEADER = 'Circlet-Explain';

/** Adds the explanation that `explain=1` asks for. `reports` is undefined without it. */
export function withExplanation(
  request: HttpRequest,
  reports: readonly OperationReport[] | undefined,
  response: HandlerResult,
): HandlerResult {
  if (reports === undefined) return response;
  const text = JSON.stringify(explanationOf(request.traceId, reports));
  return { ...response, headers: { ...response.headers, [EXPLAIN_HEADER]: text } };
}

/** Strips the operation reports from a problem unless the client has the `admin` right on the key's bucket. */
export function filterReports({ principal }: HttpRequest, key: FullKey, problem: Problem): Problem {
  if (problem.reports === undefined) return problem;
  return principal.may('admin', bucketOf(key)) ? problem : { ...problem, reports: undefined };
}
