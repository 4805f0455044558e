import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { networkInterfaces } from 'node:os';
import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { listen } from './listen.ts';

const HAS_IPV6 = Object.values(networkInterfaces()).some((each) =>
  each?.some(({ address }) => address === '::1'),
);

/** Sends each peer its address. */
function newServer(): Server {
  const server = createServer((socket) => socket.end(socket.remoteAddress ?? ''));
  onTestFinished(() => void server.close());
  return server;
}

const portOf = (server: Server) => (server.address() as AddressInfo).port;
const addressSeenFrom = (host: string, port: number) => text(connect(port, host));

it.runIf(HAS_IPV6)('a listener on 0.0.0.0 accepts both families, and sees IPv4 peers as such', async () => {
  const server = newServer();
  await listen(server, { host: '0.0.0.0', port: 0 });
  expect(await addressSeenFrom('::1', portOf(server))).toBe('::1');
  expect(await addressSeenFrom('127.0.0.1', portOf(server))).toBe('127.0.0.1');
});

it.runIf(HAS_IPV6)('a listener on 0.0.0.0 leaves IPv6 to a program that has the port there', async () => {
  const other = newServer();
  await once(other.listen({ host: '::', port: 0, ipv6Only: true }), 'listening');
  const server = newServer();
  await listen(server, { host: '0.0.0.0', port: portOf(other) });
  expect(server.address()).toMatchObject({ address: '0.0.0.0' });
});

it('a listener on 0.0.0.0 fails if another has its port', async () => {
  const other = newServer();
  await listen(other, { host: '127.0.0.1', port: 0 });
  await expect(listen(newServer(), { host: '0.0.0.0', port: portOf(other) })).rejects.toThrow(
    'EADDRINUSE: address already in use 0.0.0.0',
  );
});
