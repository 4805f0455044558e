import { onTestFinished } from 'vitest';
import type { AppOptions } from '../src/http/app-options.ts';
import { type HttpServer, type ServeOptions, serveHttp } from '../src/server/server.ts';
import { type TestApp, testApp } from './app.ts';
import { RawClient } from './raw-client.ts';

export interface ListeningApp extends TestApp {
  readonly server: HttpServer;
  readonly url: string;
}

/** Serves a test app on loopback until the test ends. */
export async function listeningApp(
  overrides: Partial<AppOptions> = {},
  serving: Partial<ServeOptions> = {},
): Promise<ListeningApp> {
  const test = testApp(overrides);
  const server = await serveHttp(test.app, { host: '127.0.0.1', port: 0, log: test.options.log, ...serving });
  onTestFinished(() => server.close(0));
  return { ...test, server, url: `http://127.0.0.1:${server.port}` };
}

/** Sends bytes on a new connection, which stays open until the test ends. */
export async function sent({ port }: { readonly port: number }, bytes: string): Promise<RawClient> {
  const raw = await RawClient.open(port);
  onTestFinished(() => raw.end());
  raw.send(bytes);
  return raw;
}
