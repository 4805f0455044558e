import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { afterAll, expect, it, vi } from 'vitest';
import { connectNats } from './nats-transport.ts';

const INFO = { server_id: 'x', version: '2.9.10', proto: 1, headers: true, max_payload: 1024 * 1024 };
/**
 * For each connection, how many PINGs are answered before it breaks. The first PING is the client's
 * handshake.
 */
const PINGS_ANSWERED = [0, Infinity, 1, Infinity];
const sockets: Socket[] = [];

/** A minimal NATS server: it greets and answers PINGs. */
const server = createServer((socket) => {
  let left: number | undefined;
  socket.on('error', () => undefined);
  socket.on('data', (data) => {
    // A connection that sends nothing was only a greeting check and is not counted.
    if (left === undefined) {
      left = PINGS_ANSWERED[sockets.length] ?? Infinity;
      sockets.push(socket);
    }
    for (const _ of data.toString('latin1').matchAll(/PING\r\n/g)) {
      left--;
      if (left >= 0) socket.write('PONG\r\n');
      else socket.destroy();
    }
  });
  socket.write(`INFO ${JSON.stringify(INFO)}\r\n`);
});

afterAll(() => {
  for (const socket of sockets) socket.destroy();
  server.close();
});

// An uncaught error would end the process, and fails this run.
it('the transport reconnects again when a server dies right after a reconnect', async () => {
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const connected = vi.fn<(up: boolean) => void>();
  const transport = await connectNats({
    servers: [`127.0.0.1:${port}`],
    cluster: 'c',
    role: 'storage',
    name: 'a',
  });
  transport.listen({ frame: () => undefined, undelivered: () => undefined, connected });
  await expect.poll(() => connected).toHaveBeenLastCalledWith(true);
  sockets[1]?.destroy();
  await vi.waitFor(() => expect(sockets).toHaveLength(4), 20_000);
  await expect.poll(() => connected).toHaveBeenLastCalledWith(true);
  await transport.close();
}, 40_000);
