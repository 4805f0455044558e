import { LOCKS_PREFIX } from '@circlet/shared/api/codes.ts';
import { Hono } from 'hono';
import type { Env, Resource } from '../hono-env.ts';
import { endpoint } from '../endpoint.ts';
import type { Parts } from '../parts.ts';
import { refuseForeignPage } from '../foreign-pages.ts';
import { withWait } from '../watch/wait.ts';
import { getHolder } from './holder.ts';
import { LockHandler } from './locks.ts';

export function lockRoutes(parts: Parts): Resource {
  const locks = new LockHandler({ ...parts, watches: parts.lockWaits });
  const holder = endpoint(
    'getLockHolder',
    withWait(parts, LOCKS_PREFIX, (request) => getHolder(parts.atomicService, request)),
  );
  const acquire = endpoint('acquireLock', (request) => {
    refuseForeignPage(request, parts.corsOrigins);
    return locks.acquire(request);
  });
  const renew = endpoint('renewLock', (request) => locks.renew(request));
  const release = endpoint('releaseLock', (request) => locks.release(request));
  return new Hono<Env>().get('/*', holder).post('/*', acquire).put('/*', renew).delete('/*', release);
}
