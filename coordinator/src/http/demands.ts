import { TWO_VISITS, weightOfBytes } from '../core/admission/costs.ts';
import { type Problem, Refused, statusOf } from '../service/problems.ts';
import type { Demand, KeyKind, RecentLoad } from '../telemetry/recent-load.ts';
import { isJsonObject } from './parse/json-body.ts';
import { bucketOf, keyInPath, keyOfText } from './parse/key-path.ts';
import type { Served } from './request.ts';
import { type AnyRoute, ROUTES } from './routes.ts';
import { bucketNamedBy } from './served.ts';

// The load that operators see. A wait adds nothing to it, because only the request counts.

/** Takes an operation of a batch before it is validated, so that a refused batch counts for its buckets. */
export function demandOfOperation(operation: unknown): Demand {
  if (!isJsonObject(operation)) return NAMELESS;
  const { bucket, key, atomic, valueBase64 } = operation;
  if (typeof bucket !== 'string' || typeof key !== 'string') return NAMELESS;
  const name = ifValid(() => keyOfText(bucket, key));
  if (name === undefined) return NAMELESS;
  const bytes = typeof valueBase64 === 'string' ? 0.75 * valueBase64.length : 0;
  return {
    bucket,
    key: { kind: atomic === true ? 'atomic_key' : 'key', name },
    weight: 1 + weightOfBytes(bytes),
  };
}

const NAMELESS: Demand = { weight: 1 };

/** Adds a request of an application to the load. */
export function recordLoad(load: RecentLoad, served: Served, route: AnyRoute): void {
  const { request, status } = served;
  // A client without credentials must not put text on an operator's screen.
  if (request.caller === undefined || status === 401) return;
  const demands = request.demands ?? demandsOfPath(load, served, route);
  if (demands.length === 0) return;
  load.record(
    request.caller,
    demands,
    (index) => status === 429 || isRefusal(request.operations?.[index]?.problem),
  );
}

function isRefusal(problem: Problem | undefined): boolean {
  return problem !== undefined && statusOf(problem) === 429;
}

/** For each route that names a key, its kind and what precedes the bucket. */
const KEY_ROUTES = new Map<AnyRoute, { readonly kind: KeyKind; readonly prefix: string }>(
  ROUTES.filter(({ path }) => path.endsWith('{key}')).map((route) => {
    const prefix = route.path.slice(0, route.path.indexOf('{bucket}'));
    const kind = prefix.endsWith('/locks/') ? 'lock' : prefix.endsWith('/atomic/') ? 'atomic_key' : 'key';
    return [route, { kind, prefix }];
  }),
);

/** Returns the one demand of a request, or none if the sample leaves it out. */
function demandsOfPath(load: RecentLoad, served: Served, route: AnyRoute): readonly Demand[] {
  const { request, status, responseBytes } = served;
  const keyRoute = KEY_ROUTES.get(route);
  const visits = keyRoute?.kind === 'lock' && route.method !== 'GET' ? TWO_VISITS : 1;
  const own = visits + weightOfBytes(request.bodyBytes + responseBytes);
  // A sample would exaggerate a rare large value, and miss a rare refusal.
  const weight = own === 1 && status !== 429 ? load.sampledWeight() : own;
  if (weight === 0) return [];
  const name = keyRoute && ifValid(() => keyInPath(request.path, keyRoute.prefix));
  if (keyRoute === undefined || name === undefined) return [{ bucket: bucketNamedBy(served), weight }];
  return [{ bucket: bucketOf(name), key: { kind: keyRoute.kind, name }, weight }];
}

/** The handler tells the client what is wrong with a name. */
function ifValid<T>(parse: () => T): T | undefined {
  try {
    return parse();
  } catch (error) {
    if (error instanceof Refused) return undefined;
    throw error;
  }
}
