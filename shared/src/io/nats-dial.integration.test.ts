import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { networkInterfaces, tmpdir } from 'node:os';
import { join } from 'node:path';
import { createServer as createTlsServer, TLSSocket } from 'node:tls';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { selfSigned } from '../../testing/certificate.ts';
import { ownResolver } from '../../testing/resolver.ts';
import { temporaryFolder } from '../../testing/temporary-folder.ts';
import { connectTo, dial } from './nats-dial.ts';
import { hostPortOf } from './nats-greeting.ts';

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
  tls: (identity = { cert, key }) =>
    createServer((socket) => {
      greet(socket, true);
      answerPings(new TLSSocket(socket, { isServer: true, ...identity }));
    }),
  handshakeFirst: (identity = { cert, key }) =>
    createTlsServer(identity, (socket) => {
      greet(socket, true);
      answerPings(socket);
    }),
};

async function listen(server: Server, host = '127.0.0.1'): Promise<string> {
  onTestFinished(() => void server.close());
  await once(server.listen(0, host), 'listening');
  return hostPortOf({ host, port: (server.address() as AddressInfo).port });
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
  await expect(connect(address, {}, 500)).rejects.toThrow('handshake_first needs a tls:// address');
});

const LOOPBACKS = Object.values(networkInterfaces())
  .flatMap((addresses = []) => addresses.map(({ address }) => address))
  .filter((address) => address === '127.0.0.1' || address === '::1');

it.each(
  LOOPBACKS.flatMap((host) => (['tls', 'handshakeFirst'] as const).map((kind) => [kind, host] as const)),
)(
  'a server of the kind %s at the advertised address %s needs a trusted certificate for a configured name',
  async (kind, host) => {
    const identity = selfSigned(temporaryFolder(), 30, 'DNS:nats-1.test');
    const address = await listen(SERVERS[kind](identity), host);
    const credentials = { ...TRUSTING, caFile: identity.certFile };
    const servers = ['tls://nats-0.test', 'tls://nats-1.test'];
    expect(await connect(address, { servers, credentials })).toMatchObject({ tls_required: true });
    await expect(connect(address, { servers: ['tls://nats-0.test'], credentials }, 1_500)).rejects.toThrow(
      "Host: nats-0.test. is not in the cert's altnames",
    );
    await expect(connect(address, { servers }, 1_500)).rejects.toThrow('self-signed certificate');
  },
);

it('a configured address needs a certificate for itself', async () => {
  const identity = selfSigned(temporaryFolder(), 30, 'DNS:nats-1.test');
  const address = await listen(SERVERS.tls(identity));
  const credentials = { ...TRUSTING, caFile: identity.certFile };
  await expect(connect(address, { servers: [address, 'nats-1.test'], credentials })).rejects.toThrow(
    "IP: 127.0.0.1 is not in the cert's list",
  );
});

it('a silent resolver is not blamed on the server', async () => {
  const resolver = ownResolver();
  const address = (await listen(createServer())).replace('127.0.0.1', 'nats.test');
  await expect(connect(address, {}, 500)).rejects.toThrow(`${address} sent no greeting`);
  resolver.state = 'silent';
  await expect(connect(address, {}, 50)).rejects.toThrow(/^DNS gave no answer for nats.test within 50 ms$/);
});

function dialAny(servers: readonly string[], headStartMs: number) {
  const refused = (error: Error) => {
    throw error;
  };
  const policy = { servers: () => servers, headStartMs, isOver: () => false, refused };
  return dial({ servers, cluster: 'c', role: 'storage', name: 'a' }, policy);
}

it('a process that was too slow to log in tries again', async () => {
  let logins = 0;
  const server = createServer((socket) => {
    greet(socket, false);
    socket.once('data', () =>
      socket.write(logins++ === 0 ? "-ERR 'Authentication Timeout'\r\n" : 'PONG\r\n'),
    );
  });
  await (await dialAny([await listen(server)], 2_000))?.connection.close();
  expect(logins).toBe(2);
});

it('a server that accepts after another has been chosen keeps no connection', async () => {
  const chosen = Promise.withResolvers<void>();
  const left = Promise.withResolvers<void>();
  const late = createServer((socket) => {
    void chosen.promise.then(() => greet(socket, false));
    answerPings(socket.once('data', () => socket.on('close', () => left.resolve())));
  });
  const servers = [await listen(late), await listen(SERVERS.plain())];
  const dialled = await dialAny(servers, 10);
  chosen.resolve();
  expect(dialled?.server).toBe(servers[1]);
  await left.promise;
  await dialled?.connection.close();
}, 20_000);
