import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import http from 'node:http';
import net from 'node:net';
import { listen } from '@circlet/cluster/testing/fault-proxy.ts';
import { expect, it, onTestFinished, vi } from 'vitest';
import { failureOf } from '../../testing/helpers.ts';
import { connect } from '../index.ts';

/** A server whose responses the test writes. Time is virtual. */
async function scriptedServer() {
  const server = http.createServer();
  const url = await listen(server);
  const response = once(server, 'request').then(([, outgoing]) => outgoing as http.ServerResponse);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => {
    vi.useRealTimers();
    server.close().closeAllConnections();
  });
  return { url, response };
}

it.each([
  ['node:http', undefined],
  ['fetch', fetch],
])(
  'a call over %s to a coordinator that never responds fails two seconds after the timeout',
  async (_name, fetch) => {
    const { url, response } = await scriptedServer();
    const failure = failureOf(connect({ url, fetch, retry: false, timeoutMs: 10 }).raw.get('b', 'k'));
    await response;
    vi.advanceTimersByTime(2_010);
    const { code, message, summary } = await failure;
    expect(code).toBe('no_response');
    expect(message).toBe(`${url}: no response within 2010 ms`);
    expect(summary).toBe(`${url}: no answer within 2010 ms`);
  },
);

it('a response that keeps arriving after the timeout is read to its end', async () => {
  const { url, response } = await scriptedServer();
  const arrived = Promise.withResolvers<http.IncomingMessage>();
  const onHead = (event: unknown) => arrived.resolve((event as { response: http.IncomingMessage }).response);
  subscribe('http.client.response.finish', onHead);
  onTestFinished(() => void unsubscribe('http.client.response.finish', onHead));
  const read = connect({ url, retry: false, timeoutMs: 10 }).raw.request({ path: '/' });
  const outgoing = await response;
  outgoing.flushHeaders();
  const incoming = await arrived.promise;
  for (const byte of 'slow') {
    outgoing.write(byte);
    await once(incoming, 'data');
    vi.advanceTimersByTime(2_000);
  }
  outgoing.end();
  expect(Buffer.from((await read).body).toString()).toBe('slow');
});

it('a refusal is reported even if the server does not read the whole upload', async () => {
  const curt = net.createServer((socket) => {
    socket.on('error', () => undefined);
    socket.once('data', () =>
      socket.write('HTTP/1.1 413 Too Large\r\ncontent-length: 0\r\nconnection: close\r\n\r\n'),
    );
  });
  onTestFinished(() => void curt.close());
  const put = connect({ url: await listen(curt), retry: false }).raw.put(
    'b',
    'k',
    new Uint8Array(8 * 1024 * 1024),
  );
  expect(await failureOf(put)).toMatchObject({ status: 413, outcome: 'none' });
});
