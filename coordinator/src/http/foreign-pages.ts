import { type Problem, Refused } from '../service/problems.ts';
import type { HttpRequest } from './request.ts';

/**
 * A browser sends a POST without a body or headers to any site, with no preflight. A route that acts on such a request
 * calls this first, to refuse a page whose origin is neither the coordinator's own nor among `corsOrigins`.
 */
export function refuseForeignPage(request: HttpRequest, corsOrigins: readonly string[] = []): void {
  const origin = request.header('origin');
  if (origin === undefined || corsOrigins.includes(origin)) return;
  // A proxy can change the Host. Browsers send Sec-Fetch-Site only over HTTPS and to loopback.
  const site = request.header('sec-fetch-site');
  if (site === undefined ? origin.split('://')[1] === (request.header('host') ?? '') : site === 'same-origin')
    return;
  throw new Refused(FOREIGN_ORIGIN);
}

export const FOREIGN_ORIGIN: Problem = {
  code: 'forbidden',
  reason: 'origin',
  detail: "This origin is not among the coordinator's --cors-origins.",
};
