import { Hono } from 'hono';
import { bearerAuth } from 'hono/bearer-auth';
import { HTTPException } from 'hono/http-exception';
import { proxy } from 'hono/proxy';

/** Serves the coordinator at `url` below /kv, to the callers that `verifyToken` admits. */
export function gateway(url: string, circletToken: string, verifyToken: (token: string) => Promise<boolean>) {
  return new Hono().all('/kv/v1/*', bearerAuth({ verifyToken }), async (c) => {
    const { pathname, search } = new URL(c.req.url); // c.req.path would decode the key.
    const target = url + pathname.replace(/^\/[^/]+/, '') + search;
    // Circlet gets the gateway's token, and none of the caller's credentials.
    const headers = { ...c.req.header(), authorization: `Bearer ${circletToken}`, cookie: undefined };
    return await proxy(target, { raw: c.req.raw, headers }).catch((cause: unknown) => {
      throw new HTTPException(502, { cause }); // Clients would not retry a read after Hono's 500.
    });
  });
}
