import { ATOMIC_PREFIX } from '@circlet/shared/api/codes.ts';
import { Hono } from 'hono';
import type { Env, Resource } from '../hono-env.ts';
import { endpoint } from '../endpoint.ts';
import type { Parts } from '../parts.ts';
import { withWait } from '../watch/wait.ts';
import { atomicKeySpace } from './atomic-key-space.ts';
import { AtomicHandler } from './atomic.ts';

export function atomicRoutes(parts: Parts): Resource {
  const atomic = new AtomicHandler({ ...parts, service: parts.atomicService });
  const space = atomicKeySpace(parts.atomicService);
  const list = endpoint('listAtomicKeys', (request) => parts.keys.get(request, space));
  const get = endpoint(
    'getAtomic',
    withWait(parts, ATOMIC_PREFIX, (request) => atomic.get(request)),
  );
  const put = endpoint('putAtomic', (request) => atomic.put(request));
  const patch = endpoint('patchAtomic', (request) => atomic.patch(request));
  const remove = endpoint('deleteAtomic', (request) => atomic.delete(request));
  const touch = endpoint('touchAtomic', (request) => atomic.touch(request));
  return new Hono<Env>()
    .on('GET', ['/atomic', '/atomic/', '/atomic/:bucket'], list)
    .get('/atomic/*', get)
    .put('/atomic/*', put)
    .patch('/atomic/*', patch)
    .delete('/atomic/*', remove)
    .post('/touch/atomic/*', touch);
}
