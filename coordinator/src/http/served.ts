import { type Problem, Refused, statusOf } from '../service/problems.ts';
import type { RecordedFailure } from '../telemetry/recent-failures.ts';
import { bucketInPath } from './parse/key-path.ts';
import { TRACE_HEADER } from './parse/trace-id.ts';
import type { HonoContext } from './hono-env.ts';
import type { Served } from './request.ts';

/**
 * Returns how a request was served, for a middleware after its `next()`. A plain Hono handler or another middleware may
 * have made the response without `respond`. The first call then ends the request, and adds the trace's id.
 */
export function finish(c: HonoContext): Served {
  const request = c.get('request');
  if (request.served !== undefined) return request.served;
  c.header(TRACE_HEADER, request.traceId);
  return request.end({ status: c.res.status, problem: undefined, responseBytes: 0 });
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
