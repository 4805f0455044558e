import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { listen } from '@circlet/cluster/testing/fault-proxy.ts';
import { onTestFinished } from 'vitest';

export const event = (name: string, data: object, id?: string): string =>
  `event: ${name}\n${id === undefined ? '' : `id: ${id}\n`}data: ${JSON.stringify(data)}\n\n`;

export const RESET = event('reset', { reason: 'start' }, '');
export const SYNCED = event('synced', {});
export const cursor = (id: string, current = true, times?: object): string =>
  event('cursor', { current, elapsedMs: 0, time: new Date().toISOString(), ...times }, id);

export function change(key: string, value: unknown, fields?: object): string {
  const valueBase64 = Buffer.from(JSON.stringify(value)).toString('base64');
  return event('change', { key, status: 200, valueBase64, etag: `"${valueBase64}"`, ...fields });
}

/** A status is a proxy's response, and `refusal` a coordinator's. A list of events is sent, and a `null` at its end closes the stream. */
export type Script = number | { readonly refusal: number } | readonly (string | null)[];

export interface ScriptedWatch {
  readonly url: string;
  readonly requests: IncomingMessage[];
  /** Adds to the latest stream. */
  send(...events: (string | null)[]): void;
  isOpen(): boolean;
}

/** Plays one script for each request and then repeats the last, for the streams that a test cannot make a cluster send. */
export async function scriptedWatch(...scripts: Script[]): Promise<ScriptedWatch> {
  const requests: IncomingMessage[] = [];
  let latest: ServerResponse | undefined;
  const send = (...events: (string | null)[]): void => {
    latest?.write(events.join(''));
    if (events.includes(null)) latest?.end();
  };
  const server = createServer((request, response) => {
    const script = scripts[requests.length] ?? scripts.at(-1) ?? [];
    requests.push(request);
    latest = response;
    if (typeof script === 'number') response.writeHead(script).end();
    else if ('refusal' in script)
      response.writeHead(script.refusal).end('{"type": "urn:circlet:problem:refused", "code": "refused"}');
    else {
      response.writeHead(200, { 'content-type': 'text/event-stream' });
      send(...script);
    }
  });
  onTestFinished(() => server.close().closeAllConnections());
  return { url: await listen(server), requests, send, isOpen: () => latest?.closed === false };
}
