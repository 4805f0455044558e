import { REPLICAS_MAX } from '@circlet/shared/protocol/limits.ts';
import { Hono } from 'hono';
import { UsageReader } from '../../service/buckets/usage.ts';
import type { Env, Resource } from '../hono-env.ts';
import { endpoint } from '../endpoint.ts';
import type { Parts } from '../parts.ts';
import { OBJECTS_PREFIX } from '../routes.ts';
import { withWait } from '../watch/wait.ts';
import { BatchHandler } from './batch.ts';
import { BucketPropertiesHandler } from './bucket-properties.ts';
import { objectKeySpace } from './key-space.ts';
import { ObjectHandler } from './objects.ts';
import { usageReply } from './usage.ts';

export function objectRoutes(parts: Parts): Resource {
  const objects = new ObjectHandler(parts);
  const space = objectKeySpace(parts.service, parts.buckets);
  const list = endpoint('listKeys', (request) => parts.keys.get(request, space));
  const get = endpoint(
    'getObject',
    withWait(parts, OBJECTS_PREFIX, (request, seen) => objects.get(request, seen)),
  );
  const put = endpoint('putObject', (request) => objects.put(request));
  const remove = endpoint('deleteObject', (request) => objects.delete(request));
  const touch = endpoint('touchObject', (request) => objects.touch(request));
  return new Hono<Env>()
    .on('GET', ['/kv', '/kv/', '/kv/:bucket'], list)
    .get('/kv/*', get)
    .put('/kv/*', put)
    .delete('/kv/*', remove)
    .post('/touch/kv/*', touch);
}

export function batchRoutes(parts: Parts): Resource {
  const batch = new BatchHandler({
    ...parts,
    problemBodies: (request, problems) => parts.reporter.batch(request, problems),
  });
  const post = endpoint('batch', (request) => batch.post(request));
  return new Hono<Env>().post('/', post);
}

export function bucketRoutes(parts: Parts): Resource {
  const { cluster } = parts.port;
  const properties = new BucketPropertiesHandler({
    ...parts,
    replicas: () => Math.min(cluster.replicas, cluster.ring?.resize?.replicas ?? REPLICAS_MAX),
  });
  const reader = new UsageReader(parts.port);
  const list = endpoint('buckets', (request) => properties.list(request));
  const get = endpoint('getBucket', (request) => properties.get(request));
  const put = endpoint('putBucket', (request) => properties.put(request));
  const patch = endpoint('patchBucket', (request) => properties.patch(request));
  const usage = endpoint('usage', (request) => usageReply(reader, request));
  return new Hono<Env>()
    .get('/buckets', list)
    .get('/buckets/*', get)
    .put('/buckets/*', put)
    .patch('/buckets/*', patch)
    .get('/usage', usage);
}
