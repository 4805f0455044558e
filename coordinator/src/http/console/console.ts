import type { ConsoleSettings } from '@circlet/shared/api/console.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { Hono } from 'hono';
import { accepts } from 'hono/accepts';
import { type HonoContext, type Env, respond } from '../hono-env.ts';
import { type Reply, uncachedReply } from '../reply.ts';
import { type PackedFiles, StaticFiles } from './static-files.ts';

export interface ConsoleOptions {
  readonly devControls?: boolean | undefined;
  readonly localTraces?: boolean | undefined;
  readonly jaegerUrl?: string | undefined;
}

export interface ConsoleRoutesOptions extends ConsoleOptions {
  readonly needsToken: boolean;
  readonly loadFiles: () => Promise<PackedFiles>;
  readonly log: (event: LogEvent) => void;
}

const BASE = '/console';

/** Stored images are shown from blob: or data: URLs. Trusted Types rule out `innerHTML` and its like. */
const POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "worker-src 'self'",
  "style-src 'self'",
  "img-src 'self' blob: data:",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  'trusted-types default',
].join('; ');

const SECURITY_HEADERS = {
  'Content-Security-Policy': POLICY,
  'X-Content-Type-Options': 'nosniff',
  // The address of a page can hold a key.
  'Referrer-Policy': 'no-referrer',
  'Cross-Origin-Opener-Policy': 'same-origin',
  'Cross-Origin-Resource-Policy': 'same-origin',
};

/**
 * Serves the web console at `/console`, and sends a browser at `/` there. The files hold no data, so they need
 * no token.
 */
export function consoleRoutes(options: ConsoleRoutesOptions): Hono<Env> {
  const { needsToken, devControls = false, localTraces = false, jaegerUrl = null } = options;
  const settings: ConsoleSettings = { needsToken, devControls, localTraces, jaegerUrl };
  let loading: Promise<StaticFiles | undefined> | undefined;
  const load = async (): Promise<StaticFiles | undefined> => {
    try {
      return new StaticFiles(await options.loadFiles());
    } catch (error) {
      options.log({ level: 'warn', event: 'console_unavailable', fields: { reason: String(error) } });
      return undefined;
    }
  };

  const app = new Hono<Env>();
  app.get('/', (c) => {
    const type = accepts(c, { header: 'Accept', supports: ['text/html'], default: '' });
    return type === 'text/html' ? secured(c, REDIRECT) : c.notFound();
  });
  app.get(`${BASE}/settings.json`, (c) => secured(c, uncachedReply(200, settings)));
  app.get(`${BASE}/*`, async (c) => {
    // A failure is kept too: otherwise every request, which needs no token, would start a compiler.
    const files = await (loading ??= load());
    if (files === undefined) return secured(c, UNAVAILABLE);
    const path = c.req.path.slice(BASE.length + 1);
    // A client whose URL ends in /console would take the page for a stored value.
    if (`/${path}`.includes('/v1/')) return await c.notFound();
    // Every other path is a deep link, which the page resolves.
    const name = path.startsWith('assets/') ? path : 'index.html';
    const reply = files.reply(name, c);
    return reply === undefined ? await c.notFound() : secured(c, reply);
  });
  return app;
}

const REDIRECT: Reply = {
  status: 302,
  headers: { Location: BASE, Vary: 'Accept', 'Cache-Control': 'no-store' },
  body: null,
};

const UNAVAILABLE: Reply = {
  status: 503,
  headers: { 'Content-Type': 'text/plain; charset=utf-8', 'Cache-Control': 'no-store' },
  body: 'The console could not be compiled; the log event console_unavailable says why. Run npm ci and restart.\n',
};

function secured(c: HonoContext, reply: Reply): Response {
  return respond(c, { ...reply, headers: { ...reply.headers, ...SECURITY_HEADERS } });
}
