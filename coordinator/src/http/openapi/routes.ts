import { Hono } from 'hono';
import type { Env, Resource } from '../hono-env.ts';
import { endpoint } from '../endpoint.ts';
import type { Parts } from '../parts.ts';
import type { OpenApi } from './openapi.ts';

export function openApiRoutes({ port }: Parts): Resource {
  let openapi: OpenApi | undefined;
  const document = endpoint('openapi', async () => {
    // Loaded on first use, because it builds the schemas of all responses, which no other route needs.
    openapi ??= new (await import('./openapi.ts')).OpenApi(port.cluster);
    return openapi.document();
  });
  return new Hono<Env>().get('/openapi.json', document);
}
