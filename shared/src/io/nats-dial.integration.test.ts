import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createServer as createTlsServer, TLSSocket } from 'node:tls';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { selfSigned } from '../../testing/certificate.ts';
import { connectTo } from './nats-dial.ts';

const folder = mkdtempSync(join(tmpdir(), 'circlet-dial-'));
const { certFile, cert, key } = selfSigned(folder);
afterAll(() => rmSync(folder, { recursive: true }));

const TRUSTING = { nkeyFile: undefined, caFile: certFile, certFile: undefined, keyFile: undefined };

function greet(socket: Socket, isTlsRequired: boolean): void {
  const info = { server_id: 'x', version: '2.14.0', proto: 1, headers: true, tls_required: isTlsRequired };
  socket.on('error', () => socket.destroy()).write(`INFO ${JSON.stringify(info)}\r\n`);
}

function answerPings(socket: Socket): void {
  socket.on('error', () => socket.destroy());
  socket.on('data', (data) => data.includes('PING\r\n') && socket.write('PONG\r\n'));
}

/** Minimal NATS servers. */
const SERVERS = {
  plain: () =>
    createServer((socket) => {
      greet(socket, false);
      answerPings(socket);
    }),
  tls: () =>
    createServer((socket) => {
      greet(socket, true);
      answerPings(new TLSSocket(socket, { isServer: true, cert, key }));
    }),
  handshakeFirst: () =>
    createTlsServer({ cert, key }, (socket) => {
      greet(socket, true);
      answerPings(socket);
    }),
};

async function listen(server: Server): Promise<string> {
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function connect(
  server: string,
  more: { credentials?: typeof TRUSTING; servers?: string[] } = {},
  withinMs = 10_000,
) {
  const options = { servers: [server], cluster: 'c', role: 'storage' as const, name: 'a', ...more };
  const connection = await connectTo(server, options, withinMs);
  const { info } = connection;
  await connection.close();
  return info;
}

it('a server that closes the connection before its greeting is an error that names the server', async () => {
  const address = await listen(createServer((socket) => socket.end()));
  await expect(connect(address)).rejects.toThrow(`${address} closed the connection before its greeting`);
});

it('a server without TLS is used at a nats:// address, and never at a tls:// one', async () => {
  const address = await listen(SERVERS.plain());
  expect(await connect(`nats://${address}`)).toMatchObject({ tls_required: false });
  for (const scheme of ['tls', 'TLS'])
    await expect(connect(`${scheme}://${address}`)).rejects.toThrow(`${address} offers no TLS`);
});

it('an address that a tls:// server has advertised needs TLS too', async () => {
  const address = await listen(SERVERS.plain());
  await expect(connect(address, { servers: ['tls://127.0.0.1:1'] })).rejects.toThrow('offers no TLS');
});

it.each(['tls', 'handshakeFirst'] as const)(
  'a server of the kind %s is used only if its certificate is trusted',
  async (kind) => {
    const address = `tls://${await listen(SERVERS[kind]())}`;
    expect(await connect(address, { credentials: TRUSTING })).toMatchObject({ tls_required: true });
    await expect(connect(address, {}, 1_500)).rejects.toThrow('self-signed certificate');
  },
);

it.each([false, true])(
  'dialling completes the TLS handshake of every socket (handshake_first: %s)',
  async (isFirst) => {
    let unfinished = 0;
    const server = createServer((socket) => {
      unfinished++;
      if (!isFirst) greet(socket, true);
      const secure = new TLSSocket(socket, { isServer: true, cert, key }).once('secure', () => {
        unfinished--;
        if (isFirst) greet(secure, true);
      });
      answerPings(secure);
    });
    await connect(`tls://${await listen(server)}`, { credentials: TRUSTING });
    await expect.poll(() => unfinished).toBe(0);
  },
);

it('the error for a handshake_first server at a nats:// address advises tls://', async () => {
  const address = await listen(SERVERS.handshakeFirst());
  await expect(connect(address, {}, 50)).rejects.toThrow('handshake_first needs a tls:// address');
});
