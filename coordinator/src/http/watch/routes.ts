import { Hono } from 'hono';
import type { Env, Resource } from '../hono-env.ts';
import { endpoint } from '../endpoint.ts';
import type { Parts } from '../parts.ts';
import { BlockedStreams } from './blocked-streams.ts';
import { ChangeEvents } from './change-events.ts';
import { StreamHandler } from './stream.ts';

export function watchRoutes(parts: Parts): Resource {
  const streams = new StreamHandler({
    ...parts,
    changes: new ChangeEvents(parts),
    metrics: parts.watchMetrics,
    blocked: new BlockedStreams(parts.limits, () => parts.watches.isClosing),
  });
  const objects = endpoint('watchObjects', (request) => streams.get(request, 'watchObjects'));
  const atomic = endpoint('watchAtomic', (request) => streams.get(request, 'watchAtomic'));
  return new Hono<Env>().get('/kv/*', objects).get('/atomic/*', atomic);
}
