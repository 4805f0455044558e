import { DEGRADED_HEADER } from '@circlet/shared/api/codes.ts';
import type { HandlerResult } from '../problem-response.ts';
import type { HttpRequest } from '../request.ts';

/** Marks a response that fewer than R owners gave, and that may therefore lack an acknowledged write (rule 7). */
export function asDegraded<Result extends HandlerResult>(request: HttpRequest, result: Result): Result {
  request.isDegraded = true;
  return { ...result, headers: { ...result.headers, [DEGRADED_HEADER]: 'true' } };
}
