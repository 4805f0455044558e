export const OBJECTS_PREFIX = '/v1/kv/';
export const TOUCH_OBJECT_PREFIX = '/v1/touch/kv/';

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
  { id: 'touchObject', method: 'POST', path: '/v1/touch/kv/{bucket}/{key}' },
  { id: 'batch', method: 'POST', path: '/v1/batch' },
  { id: 'getAtomic', method: 'GET', path: '/v1/atomic/{bucket}/{key}' },
  { id: 'listAtomicKeys', method: 'GET', path: '/v1/atomic/{bucket}' },
  { id: 'headAtomic', method: 'HEAD', path: '/v1/atomic/{bucket}/{key}' },
  { id: 'putAtomic', method: 'PUT', path: '/v1/atomic/{bucket}/{key}' },
  { id: 'patchAtomic', method: 'PATCH', path: '/v1/atomic/{bucket}/{key}' },
  { id: 'deleteAtomic', method: 'DELETE', path: '/v1/atomic/{bucket}/{key}' },
  { id: 'touchAtomic', method: 'POST', path: '/v1/touch/atomic/{bucket}/{key}' },
  { id: 'transaction', method: 'POST', path: '/v1/transaction' },
  { id: 'snapshot', method: 'POST', path: '/v1/snapshot', isPreview: true },
  { id: 'getLockHolder', method: 'GET', path: '/v1/locks/{bucket}/{key}' },
  { id: 'acquireLock', method: 'POST', path: '/v1/locks/{bucket}/{key}' },
  { id: 'renewLock', method: 'PUT', path: '/v1/locks/{bucket}/{key}' },
  { id: 'releaseLock', method: 'DELETE', path: '/v1/locks/{bucket}/{key}' },
  { id: 'watchObjects', method: 'GET', path: '/v1/watch/kv/{bucket}' },
  { id: 'watchAtomic', method: 'GET', path: '/v1/watch/atomic/{bucket}' },
  { id: 'buckets', method: 'GET', path: '/v1/buckets' },
  { id: 'getBucket', method: 'GET', path: '/v1/buckets/{bucket}' },
  { id: 'putBucket', method: 'PUT', path: '/v1/buckets/{bucket}' },
  { id: 'patchBucket', method: 'PATCH', path: '/v1/buckets/{bucket}' },
  { id: 'usage', method: 'GET', path: '/v1/usage' },
  { id: 'cluster', method: 'GET', path: '/v1/cluster' },
  { id: 'nodes', method: 'GET', path: '/v1/cluster/nodes' },
  { id: 'ring', method: 'GET', path: '/v1/cluster/ring' },
  { id: 'locate', method: 'GET', path: '/v1/cluster/locate/{bucket}/{key}' },
  { id: 'change', method: 'GET', path: '/v1/cluster/change' },
  { id: 'traffic', method: 'GET', path: '/v1/cluster/traffic' },
  { id: 'events', method: 'GET', path: '/v1/cluster/events' },
  { id: 'processes', method: 'GET', path: '/v1/cluster/processes' },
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
  { id: 'clusterBackups', method: 'GET', path: '/v1/cluster-backups' },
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

export type ApiRoute = (typeof ROUTES)[number];
export type RouteId = ApiRoute['id'];

/**
 * Finds routes by the raw path, so `/v1/kv/../admin` is an invalid key and not another route. Handlers parse the
 * parameters themselves: a route that has any covers every path below its fixed part.
 */
export class Router<R extends AnyRoute = AnyRoute> {
  private readonly entries: readonly { readonly route: R; covers(path: string): boolean }[];

  constructor(routes: readonly R[]) {
    this.entries = routes.map((route) => {
      const [fixed = '', parameters] = route.path.split('/{');
      const below = `${fixed}/`;
      return {
        route,
        covers: (path) => path === fixed || (parameters !== undefined && path.startsWith(below)),
      };
    });
  }

  /** Returns the first route that matches. That of a GET also serves HEAD. */
  find(method: string, path: string): R | undefined {
    const wanted = method === 'HEAD' ? 'GET' : method;
    return this.entries.find((entry) => entry.route.method === wanted && entry.covers(path))?.route;
  }

  /** Returns the methods that a path accepts, for a 405 or a preflight. Empty for an unknown path. */
  methodsOf(path: string): readonly string[] {
    const methods = new Set<string>();
    for (const entry of this.entries) if (entry.covers(path)) methods.add(entry.route.method);
    return [...(methods.has('GET') ? methods.add('HEAD') : methods)];
  }
}
