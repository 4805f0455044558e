import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, Socket, type TcpNetConnectOpts } from 'node:net';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { serverFor } from '@circlet/shared/io/nats-home.ts';
import { connectNats } from '@circlet/shared/io/nats-transport.ts';
import { selfSigned } from '@circlet/shared/testing/certificate.ts';
import { ownResolver } from '@circlet/shared/testing/resolver.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it, onTestFinished, vi } from 'vitest';
import { freePorts } from '../src/free-ports.ts';
import { findNatsServer, NATS_SERVER_MISSING, natsConfig } from '../src/nats-server.ts';

const PATIENCE = { timeout: 20_000 };
const KEY: SipKey = [0, 0, 0, 0];
const PROGRAM = must(findNatsServer(), NATS_SERVER_MISSING);
/**
 * The NATS client distrusts addresses in a greeting that precedes TLS, and old servers such as Debian's do not repeat
 * them afterwards. `npm run verify -- bus` runs these tests with the shipped server, and so with TLS.
 */
const HAS_TLS =
  execFileSync(PROGRAM, ['-v'], { encoding: 'utf8' }).localeCompare('nats-server: v2.14', 'en', {
    numeric: true,
  }) >= 0;

/**
 * Starts a NATS cluster, and a pod that knows its servers by name. The certificate has only names. A
 * port stands for a server's address, so a name leads to the old address for good once its server is replaced.
 */
async function podOnNamedServers(count: number, { absentNames = 0 } = {}) {
  const folder = temporaryFolder();
  const { certFile, keyFile } = selfSigned(folder, 30, 'DNS:*.nats.test');
  const tls = `tls { cert_file: "${certFile}", key_file: "${keyFile}", ca_file: "${certFile}", verify: true }\n`;
  const free = await freePorts(4 * count);
  const ports = Array.from({ length: 2 * count }, (_, i) => ({
    client: must(free[2 * i], 'a port'),
    route: must(free[2 * i + 1], 'a port'),
  }));
  const start = async (i: number) => {
    const own = must(ports[i], 'each server has ports');
    const file = join(folder, `${i}.conf`);
    writeFileSync(file, natsConfig(`nats-${i}`, own, ports) + (HAS_TLS ? tls : ''));
    const child = spawn(PROGRAM, ['-c', file], { stdio: 'ignore' });
    onTestFinished(() => void child.kill('SIGKILL'));
    await expect.poll(() => greetingAt(own.client), PATIENCE).toContain('INFO');
    return { child, port: own.client, name: `n${i}.nats.test:${own.client}` };
  };
  const servers = await Promise.all(Array.from({ length: count }, (_, i) => start(i)));
  const untilJoined = async () => {
    for (const { port } of servers)
      for (const other of servers)
        await expect.poll(() => greetingAt(port), PATIENCE).toContain(`"127.0.0.1:${other.port}"`);
  };
  await untilJoined();

  const resolver = ownResolver();
  const absent = Array.from({ length: absentNames }, (_, i) => `z${i}.nats.test:${free.at(-1)}`);
  const names = [...servers.map(({ name }) => name), ...absent];
  const name = must(
    'abcdefghi'.split('').find((each) => serverFor(each, names) === names[0]),
    'a name',
  );
  const events: LogEvent[] = [];
  const transport = await connectNats({
    servers: names,
    cluster: 'c',
    role: 'storage',
    name,
    credentials: HAS_TLS ? { nkeyFile: undefined, caFile: certFile, certFile, keyFile } : undefined,
    log: (event) => void events.push(event),
  });
  onTestFinished(() => transport.close());
  const connected = vi.fn<(up: boolean) => void>();
  const frame = vi.fn<(bytes: Uint8Array) => void>();
  transport.listen({ frame, undelivered: () => undefined, connected });
  await expect.poll(() => connected, PATIENCE).toHaveBeenCalled();
  const reasons = (event: string) =>
    events.filter((each) => each.event === event).map(({ fields }) => fields?.['reason']);
  const hearsItself = async () => {
    frame.mockClear();
    await vi.waitUntil(() => {
      transport.send(`circlet.c.peer.${name}`, Uint8Array.of(1), 0);
      return frame.mock.calls.length > 0;
    }, PATIENCE);
  };

  /** As in a pod network, the old address is silent afterwards. */
  const kill = async (i: number) => {
    const { child, port } = must(servers[i], 'the server runs');
    child.kill('SIGKILL');
    await once(child, 'exit');
    const hole = createServer((socket) => socket.on('error', () => socket.destroy())).listen(
      port,
      '127.0.0.1',
    );
    onTestFinished(() => void hole.close());
  };
  const replace = async (i: number) => {
    await kill(i);
    servers[i] = await start(count + i);
    await untilJoined();
  };
  /** No member answers, so the pod visits the other servers every second. Returns a reader of what it has dialled since. */
  const survey = () => {
    const connect = vi.spyOn(Socket.prototype, 'connect');
    onTestFinished(() => connect.mockRestore());
    transport.followMajority(KEY, () => ['x', 'y', 'z']);
    return () =>
      connect.mock.calls.map((args) => {
        const [{ host, port }] = args.flat() as unknown as [TcpNetConnectOpts];
        return `${host}:${port}`;
      });
  };
  return { servers, names, resolver, connected, reasons, hearsItself, kill, replace, survey };
}

async function greetingAt(port: number): Promise<string> {
  const socket = new Socket().connect(port, '127.0.0.1');
  return String(await once(socket, 'data').finally(() => socket.destroy()));
}

const countOf = (dialled: readonly string[], server: string | undefined) =>
  dialled.filter((each) => each === server).length;

it.each([
  ['denying', 'ENOTFOUND'],
  ['silent', 'DNS gave no answer for'],
] as const)(
  'a pod whose NATS server dies while DNS is %s logs that, and is never disconnected, however many names it has',
  async (state, reason) => {
    const pod = await podOnNamedServers(3, { absentNames: 6 });
    pod.resolver.state = state;
    await pod.kill(0);
    await expect.poll(() => pod.reasons('nats_server_changed'), PATIENCE).toContain('lost');
    await pod.hearsItself();
    expect(pod.connected.mock.calls).toEqual([[true]]);
    await expect.poll(() => pod.reasons('nats_unreachable').join(), PATIENCE).toContain(reason);
  },
);

it('a pod stays connected while all NATS servers move and DNS keeps their old addresses, which the pod then forgets', async () => {
  const pod = await podOnNamedServers(3);
  const old = pod.servers.map(({ port }) => `127.0.0.1:${port}`);
  for (const i of [0, 1, 2]) {
    await pod.replace(i);
    await pod.hearsItself();
  }
  expect(pod.connected.mock.calls).toEqual([[true]]);
  const dialled = pod.survey();
  await expect.poll(() => countOf(dialled(), pod.names[0]), PATIENCE).toBeGreaterThan(2);
  expect(dialled().filter((address) => old.includes(address))).toEqual([]);
});

it('a pod that visits the NATS servers dials no address that a name has led to', async () => {
  const pod = await podOnNamedServers(3);
  const dialled = pod.survey();
  await expect.poll(() => countOf(dialled(), pod.names[1]), PATIENCE).toBeGreaterThan(2);
  expect(pod.servers.map(({ port }) => countOf(dialled(), `127.0.0.1:${port}`))).toEqual([0, 0, 0]);
});

it('a pod at an advertised address learns the name of its NATS server when DNS is back, and stops visiting it', async () => {
  const pod = await podOnNamedServers(2);
  pod.resolver.state = 'denying';
  await pod.kill(0);
  await expect.poll(() => pod.reasons('nats_server_changed'), PATIENCE).toContain('lost');
  pod.resolver.state = 'answering';
  const dialled = pod.survey();
  await expect.poll(() => countOf(dialled(), pod.names[0]), PATIENCE).toBeGreaterThan(3);
  // One visit takes two connections.
  expect(countOf(dialled(), pod.names[1])).toBe(2);
});
