export const OBJECTS_PREFIX = '/v1/kv/';

/**
 * All public routes. The app mounts this table and `/openapi.json` describes it; the compiler rejects a route
 * that lacks a handler or a description. HEAD is served by the GET handler.
 */
export const ROUTES = [
  { id: 'getObject', method: 'GET', path: '/v1/kv/{bucket}/{key}' },
  { id: 'listKeys', method: 'GET', path: '/v1/kv/{bucket}' },
  { id: 'headObject', method: 'HEAD', path: '/v1/kv/{bucket}/{key}' },
  { id: 'putObject', method: 'PUT', path: '/v1/kv/{bucket}/{key}' },
  { id: 'deleteObject', method: 'DELETE', path: '/v1/kv/{bucket}/{key}' },
  { id: 'batch', method: 'POST', path: '/v1/batch' },
  { id: 'getAtomic', method: 'GET', path: '/v1/atomic/{bucket}/{key}' },
  { id: 'listAtomicKeys', method: 'GET', path: '/v1/atomic/{bucket}' },
  { id: 'headAtomic', method: 'HEAD', path: '/v1/atomic/{bucket}/{key}' },
  { id: 'putAtomic', method: 'PUT', path: '/v1/atomic/{bucket}/{key}' },
  { id: 'patchAtomic', method: 'PATCH', path: '/v1/atomic/{bucket}/{key}' },
  { id: 'deleteAtomic', method: 'DELETE', path: '/v1/atomic/{bucket}/{key}' },
  { id: 'buckets', method: 'GET', path: '/v1/buckets' },
  { id: 'getBucket', method: 'GET', path: '/v1/buckets/{bucket}' },
  { id: 'putBucket', method: 'PUT', path: '/v1/buckets/{bucket}' },
  { id: 'cluster', method: 'GET', path: '/v1/cluster' },
  { id: 'nodes', method: 'GET', path: '/v1/cluster/nodes' },
  { id: 'ring', method: 'GET', path: '/v1/cluster/ring' },
  { id: 'locate', method: 'GET', path: '/v1/cluster/locate/{bucket}/{key}' },
  { id: 'change', method: 'GET', path: '/v1/cluster/change' },
  { id: 'traffic', method: 'GET', path: '/v1/cluster/traffic' },
  { id: 'access', method: 'GET', path: '/v1/access' },
  { id: 'startup', method: 'GET', path: '/healthz/startup', isOpen: true },
  { id: 'live', method: 'GET', path: '/healthz/live', isOpen: true },
  { id: 'ready', method: 'GET', path: '/healthz/ready', isOpen: true },
  { id: 'openapi', method: 'GET', path: '/openapi.json', isOpen: true },
] as const;

/** The routes of the admin listener. */
export const ADMIN_ROUTES = [
  { id: 'move', method: 'GET', path: '/v1/changes' },
  { id: 'plan', method: 'POST', path: '/v1/changes', isPreview: true },
  { id: 'cancel', method: 'DELETE', path: '/v1/changes' },
  { id: 'commit', method: 'POST', path: '/v1/changes/{digest}' },
  { id: 'hints', method: 'GET', path: '/v1/hints' },
  { id: 'showLoss', method: 'POST', path: '/v1/hints/losses', isPreview: true },
  { id: 'lose', method: 'POST', path: '/v1/hints/losses/{look}' },
  { id: 'backups', method: 'GET', path: '/v1/backups' },
  { id: 'backUp', method: 'POST', path: '/v1/backups/{node}' },
] as const;

export interface AnyRoute<Id extends string = string> {
  readonly id: Id;
  readonly method: 'GET' | 'HEAD' | 'PUT' | 'PATCH' | 'DELETE' | 'POST';
  readonly path: string;
  /** The route needs no credentials. */
  readonly isOpen?: true;
  /** The route changes nothing despite its method, so its problems have no outcome. */
  readonly isPreview?: true;
}

export type Route = (typeof ROUTES)[number];
export type RouteId = Route['id'];

/**
 * Returns the Hono pattern of a route. Handlers parse parameters from the raw path, so all of them form one
 * wildcard.
 */
export function patternOf({ path }: AnyRoute): string {
  const brace = path.indexOf('{');
  return brace < 0 ? path : `${path.slice(0, brace)}*`;
}

/** Returns the methods that a path accepts, for a 405 or a preflight. Empty for an unknown path. */
export function methodsOf(path: string, routes: readonly AnyRoute[]): readonly string[] {
  const covering = routes.filter((route) => covers(patternOf(route), path));
  const methods: string[] = [...new Set(covering.map(({ method }) => method))];
  return methods.includes('GET') && !methods.includes('HEAD') ? [...methods, 'HEAD'] : methods;
}

function covers(pattern: string, path: string): boolean {
  if (!pattern.endsWith('/*')) return path === pattern;
  const prefix = pattern.slice(0, -1);
  return path.startsWith(prefix) || `${path}/` === prefix;
}
