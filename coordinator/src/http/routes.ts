export const OBJECTS_PREFIX = '/v1/kv/';
export const TOUCH_OBJECT_PREFIX = '/v1/touch/kv/';

/**
 * All public routes, as `/openapi.json`, logs and spans name them. The compiler rejects an `endpoint` that is not listed
 * here, and a route that lacks a description. HEAD is served by the GET handler.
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

export interface AnyRoute {
  readonly id: string;
  readonly method: 'GET' | 'HEAD' | 'PUT' | 'PATCH' | 'DELETE' | 'POST';
  readonly path: string;
  /** The route needs no credentials. */
  readonly isOpen?: true;
  /** The route changes nothing despite its method, so its problems have no outcome. */
  readonly isPreview?: true;
}

export type ApiRoute = (typeof ROUTES)[number];
export type RouteId = ApiRoute['id'];
export type AdminRouteId = (typeof ADMIN_ROUTES)[number]['id'];

export function isWrite(route: AnyRoute | undefined): boolean {
  return route !== undefined && route.method !== 'GET' && route.isPreview !== true;
}
