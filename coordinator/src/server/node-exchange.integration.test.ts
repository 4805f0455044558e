import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect } from 'node:net';
import { expect, it } from 'vitest';
import { NodeExchange } from './node-exchange.ts';

it('a request is disconnected as soon as the end of its connection has been read', async () => {
  await using server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = connect((server.address() as { port: number }).port, '127.0.0.1');
  client.write('DELETE /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\n\r\n');
  const [incoming, outgoing] = await once(server, 'request');
  const request = new NodeExchange(incoming, outgoing, undefined as never);
  expect(request.isDisconnected).toBe(false);
  const atEnd = new Promise((resolve) => incoming.socket.on('end', () => resolve(request.isDisconnected)));
  client.end();
  expect(await atEnd).toBe(true);
});
