import { type Problem, Refused, statusOf } from '../service/problems.ts';
import type { RecordedFailure } from '../telemetry/recent-failures.ts';
import { bucketInPath } from './parse/key-path.ts';
import type { HttpRequest } from './request.ts';
import type { AnyRoute } from './routes.ts';

/** A request whose handler has run, as traces, the list of failures, the load and the audit log see it. */
export interface Served {
  readonly request: HttpRequest;
  readonly route: AnyRoute | undefined;
  readonly status: number;
  readonly problem: Problem | undefined;
  /** 0 for a problem or a stream. */
  readonly responseBytes: number;
}

/** Returns the bucket in the path, if the route has one and the name is valid, or that at which a transaction failed. */
export function bucketNamedBy({ request: { path, operations }, route, problem }: Served): string | undefined {
  if (operations !== undefined) return operations[problem?.operation ?? -1]?.bucket;
  const start = route?.path.indexOf('{bucket}') ?? -1;
  if (route === undefined || start < 0) return undefined;
  const end = route.path.endsWith('{key}') ? path.indexOf('/', start) : path.length;
  // A single segment in place of two may be the key.
  if (end <= start) return undefined;
  try {
    return bucketInPath(path.slice(start, end), '');
  } catch (error) {
    if (error instanceof Refused) return undefined;
    throw error;
  }
}

/** Problems that tell a correct program the state of its key. */
const RESULTS = new Set<Problem['code']>([
  'not_found',
  'precondition_failed',
  'conflict',
  'out_of_range',
  'lock_held',
]);
const NONE: readonly RecordedFailure[] = [];

/** Returns what went wrong, also inside a response with status 200. */
export function failuresOf(served: Served): readonly RecordedFailure[] {
  const { request, status, problem } = served;
  if (problem !== undefined) {
    if (RESULTS.has(problem.code)) return NONE;
    // A client without credentials must not put text on an operator's screen.
    return [
      {
        code: problem.code,
        status,
        bucket: request.caller === undefined ? undefined : bucketNamedBy(served),
      },
    ];
  }
  if (request.isIncomplete) return [{ code: 'incomplete_listing', status, bucket: bucketNamedBy(served) }];
  if (request.operations === undefined) return NONE;
  const failures: RecordedFailure[] = [];
  for (const { bucket, problem: own } of request.operations)
    if (own !== undefined && !RESULTS.has(own.code))
      failures.push({ code: own.code, status: statusOf(own), bucket });
  return failures;
}
