import { createServer } from 'node:http';
import { promisify } from 'node:util';
import { listen } from '@circlet/cluster/testing/fault-proxy.ts';
import express, { type ErrorRequestHandler, type Express } from 'express';
import session from 'express-session';
import { onTestFinished } from 'vitest';
import { CircletStore } from '../express-session.ts';

declare module 'express-session' {
  interface SessionData {
    user: string;
    clicks: number;
  }
}

/** Serves the app until the test ends, and returns its URL. */
export async function serve(app: Express): Promise<string> {
  const server = createServer(app);
  onTestFinished(async () => {
    server.closeAllConnections();
    await server[Symbol.asyncDispose]();
  });
  return await listen(server);
}

/** A server with a client of its own. `/page` only reads the session, and `/click` changes it. */
export async function sessionServer(url: string, bucket: string, beforeResponse?: () => Promise<unknown>) {
  const store = new CircletStore({ url, bucket });
  /** express-session reports a failed save or touch after the response has begun. */
  const errors: unknown[] = [];
  const record: ErrorRequestHandler = (error, _request, _response, next) => {
    errors.push(error);
    next(error);
  };
  const cookie = { maxAge: 1_000_000 };
  const app = express()
    .use(session({ store, secret: 'test', resave: false, saveUninitialized: false, cookie }))
    .get('/login', (request, response) => {
      request.session.user = 'ada';
      response.send('ada');
    })
    .get('/logout', (request, response, next) =>
      request.session.destroy((error) => (error ? next(error) : response.send('nobody'))),
    )
    .get(['/page', '/click'], (request, response, next) => {
      const { user, clicks = 0 } = request.session;
      if (user !== undefined && request.path === '/click') request.session.clicks = clicks + 1;
      Promise.resolve(beforeResponse?.()).then(() => response.send(user ?? 'nobody'), next);
    })
    .use(record);
  const base = await serve(app);
  return {
    store,
    errors,
    sessions: promisify(store.all.bind(store)),
    /** Returns the cookie. */
    async login(): Promise<string> {
      const response = await fetch(`${base}/login`);
      await response.text();
      return response.headers.get('set-cookie')?.split(';')[0] ?? '';
    },
    /** Returns who is logged in. */
    async visit(path: string, sessionCookie: string): Promise<string> {
      const response = await fetch(base + path, { headers: { cookie: sessionCookie } });
      if (!response.ok) throw new Error(`${path} responded with ${response.status}`, { cause: errors[0] });
      return await response.text();
    },
  };
}
