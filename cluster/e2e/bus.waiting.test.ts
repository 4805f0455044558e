import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createConnection } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { must } from '@circlet/shared/assert.ts';
import { connectNats } from '@circlet/shared/io/nats-transport.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { findNatsServer, NATS_SERVER_MISSING } from '../src/nats-server.ts';
import { freePorts, isFree } from '../src/free-ports.ts';

const children: ChildProcess[] = [];
afterEach(() => {
  vi.useRealTimers();
  for (const child of children.splice(0)) child.kill('SIGKILL');
});

function serve(port: number, ...options: readonly string[]): ChildProcess {
  const program = must(findNatsServer(), NATS_SERVER_MISSING);
  const child = spawn(program, ['-a', '127.0.0.1', '-p', String(port), ...options], { stdio: 'ignore' });
  children.push(child);
  return child;
}

async function serveAndWait(port: number): Promise<void> {
  serve(port);
  await vi.waitFor(async () => {
    const socket = createConnection(port, '127.0.0.1');
    await once(socket, 'data').finally(() => socket.destroy());
  }, 10_000);
}

type Connected = (up: boolean) => void;

async function connectPod(ports: readonly number[]) {
  const connected = vi.fn<Connected>();
  const servers = ports.map((port) => `127.0.0.1:${port}`);
  const notices: LogEvent[] = [];
  const log = (event: LogEvent) => void notices.push(event);
  const transport = await connectNats({ servers, cluster: 'c', role: 'storage', name: 'a', log });
  await transport.reached;
  const frame = vi.fn<(bytes: Uint8Array) => void>();
  transport.listen({ frame, undelivered: () => undefined, connected });
  const changed = async () =>
    await vi.waitUntil(() => notices.find(({ event }) => event === 'nats_server_changed')?.fields, 20_000);
  const hearsItself = async () => {
    frame.mockClear();
    transport.send('circlet.c.peer.a', Uint8Array.of(1), 0);
    return await vi.waitUntil(() => frame.mock.calls.length > 0, 5_000);
  };
  const until = async (...ups: readonly boolean[]) =>
    await vi.waitUntil(() => connected.mock.calls.flat().join() === ups.join(), { timeout: 20_000 });
  expect(await until(true)).toBe(true);
  return { transport, until, changed, hearsItself };
}

it('a pod whose NATS server hangs moves to another, even with megabytes queued for the first', async () => {
  const [one = 0, other = 0] = await freePorts(2);
  const hanging = serve(one);
  const { transport, until, changed, hearsItself } = await connectPod([one, other]);
  await serveAndWait(other);
  hanging.kill('SIGSTOP');
  for (let i = 0; i < 80; i++) transport.send('x.nobody', new Uint8Array(256 * 1024), i);
  expect(await changed()).toEqual({ reason: 'stalled' });
  expect(await hearsItself()).toBe(true);
  expect(await until(true)).toBe(true);
  await transport.close();
});

it('a pod whose NATS server enters lame-duck mode moves to another and is never disconnected', async () => {
  const [one = 0, other = 0] = await freePorts(2);
  const leaving = serve(one);
  const { transport, until, changed, hearsItself } = await connectPod([one, other]);
  await serveAndWait(other);
  leaving.kill('SIGUSR2');
  expect(await changed()).toEqual({ reason: 'lame_duck' });
  const gone = once(leaving, 'exit');
  leaving.kill('SIGKILL');
  await gone;
  expect(await hearsItself()).toBe(true);
  expect(await until(true)).toBe(true);
  await transport.close();
});

it('a pod whose only NATS server enters lame-duck mode goes on using it', async () => {
  const [port = 0] = await freePorts(1);
  const leaving = serve(port);
  const { transport, until, hearsItself } = await connectPod([port]);
  leaving.kill('SIGUSR2');
  await vi.waitUntil(() => isFree(port), 5_000);
  expect(await hearsItself()).toBe(true);
  expect(await until(true)).toBe(true);
  await transport.close();
});

it('a pod whose subjects NATS refuses logs the cluster id, stays disconnected, and connects when they are allowed', async () => {
  const [port = 0] = await freePorts(1);
  const directory = mkdtempSync(join(tmpdir(), 'circlet-bus-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'nats.conf');
  const allow = (cluster: string) =>
    writeFileSync(
      file,
      `no_auth_user: pod\nauthorization { users: [{ user: pod, password: x, permissions: { subscribe: "circlet.${cluster}.>" } }] }`,
    );
  allow('circlet');
  const server = serve(port, '-c', file);
  const log = vi.fn<(event: LogEvent) => void>();
  const connected = vi.fn<Connected>();
  const servers = [`127.0.0.1:${port}`];
  const transport = await connectNats({ servers, cluster: 'shop', role: 'coordinator', name: 'a', log });
  transport.listen({ frame: () => undefined, undelivered: () => undefined, connected });
  await vi.waitFor(() => {
    expect(log).toHaveBeenCalledWith({
      level: 'alarm',
      event: 'nats_permission_denied',
      fields: {
        operation: 'subscription',
        subject: 'circlet.shop.reply.a',
        advice: expect.stringContaining('--cluster shop'),
      },
    });
  }, 5_000);
  expect(transport.fault).toBe('refused');
  expect(connected).not.toHaveBeenCalled();
  allow('shop');
  server.kill('SIGHUP');
  await vi.waitFor(() => expect(connected.mock.calls).toEqual([[true]]), 10_000);
  allow('circlet');
  server.kill('SIGHUP');
  await vi.waitFor(() => expect(connected.mock.calls).toEqual([[true], [false]]), 10_000);
  await transport.close();
});

it('a pod has exactly one connection to a server that hung briefly, and none after it closes', async () => {
  const [port = 0, monitor = 0] = await freePorts(2);
  const server = serve(port, '-m', String(monitor));
  const { transport, until } = await connectPod([port]);
  const connections = async () => {
    const response = await fetch(`http://127.0.0.1:${monitor}/connz`);
    return ((await response.json()) as { num_connections: number }).num_connections;
  };
  server.kill('SIGSTOP');
  await until(true, false);
  server.kill('SIGCONT');
  await until(true, false, true);
  // A duplicate connection would appear within this second.
  for (let i = 0; i < 10; i++) {
    await delay(100);
    expect(await connections()).toBe(1);
  }
  await transport.close();
  expect(await vi.waitUntil(async () => (await connections()) === 0, { timeout: 5_000 })).toBe(true);
});

it('a pod configured with one server of a NATS cluster moves to another when that server dies, and is never disconnected', async () => {
  const [one = 0, other = 0, route = 0, otherRoute = 0] = await freePorts(4);
  const clustered = (own: number, others: number) =>
    [
      '-cluster',
      `nats://127.0.0.1:${own}`,
      '-routes',
      `nats://127.0.0.1:${others}`,
      '-cluster_name',
      'c',
    ] as const;
  const seed = serve(one, ...clustered(route, otherRoute));
  const { transport, until, changed, hearsItself } = await connectPod([one]);
  serve(other, ...clustered(otherRoute, route));
  // The first server announces the second to all clients once they are connected.
  const greeting = async () => {
    const socket = createConnection(one, '127.0.0.1');
    const [info] = await once(socket, 'data');
    socket.destroy();
    return String(info);
  };
  await expect.poll(greeting, { timeout: 20_000 }).toContain(`:${other}"`);
  expect(await hearsItself()).toBe(true);
  seed.kill('SIGKILL');
  expect(await changed()).toEqual({ reason: 'lost' });
  expect(await hearsItself()).toBe(true);
  expect(await until(true)).toBe(true);
  await transport.close();
});

it('a pod whose server died before it started listening connects when the server returns', async () => {
  const [port = 0] = await freePorts(1);
  const first = serve(port);
  const transport = await connectNats({
    servers: [`127.0.0.1:${port}`],
    cluster: 'c',
    role: 'storage',
    name: 'a',
  });
  await transport.reached;
  const gone = once(first, 'exit');
  first.kill('SIGKILL');
  await gone;
  await delay(100);
  const connected = vi.fn<Connected>();
  transport.listen({ frame: () => undefined, undelivered: () => undefined, connected });
  serve(port);
  expect(await vi.waitUntil(() => connected.mock.lastCall?.[0], { timeout: 20_000 })).toBe(true);
  await transport.close();
});

it('a pod fails at startup on an invalid NATS address', async () => {
  for (const server of ['nats://localhost:port', 'ws://localhost:4222'])
    await expect(
      connectNats({ servers: [server], cluster: 'c', role: 'storage', name: 'a' }),
    ).rejects.toThrow('is not a NATS server address');
});

it('a pod fails at startup when NATS rejects its credentials', async () => {
  const [port = 0] = await freePorts(1);
  serve(port, '--user', 'somebody', '--pass', 'else');
  await expect(connectPod([port])).rejects.toThrow(
    /^the NATS server 127\.0\.0\.1:\d+ refused .*Authorization Violation.*--nats-nkey-file/,
  );
});

it('a pod can stop before it has reached any NATS server', async () => {
  const [port = 0] = await freePorts(1);
  const transport = await connectNats({
    servers: [`127.0.0.1:${port}`],
    cluster: 'c',
    role: 'storage',
    name: 'a',
  });
  const connected = vi.fn<Connected>();
  transport.listen({ frame: () => undefined, undelivered: () => undefined, connected });
  await transport.quiesce();
  await transport.close();
  expect(connected).not.toHaveBeenCalled();
}, 10_000);

it('a pod reports a stall of its only NATS server, then that it is recovering, then no fault', async () => {
  const [port = 0] = await freePorts(1);
  const server = serve(port);
  const { transport } = await connectPod([port]);
  expect(transport.fault).toBeUndefined();
  server.kill('SIGSTOP');
  await vi.waitFor(() => expect(transport.fault).toBe('stalled'), 5_000);
  server.kill('SIGCONT');
  await vi.waitFor(() => expect(transport.fault).toBe('recovering'), 5_000);
  await vi.waitFor(() => expect(transport.fault).toBeUndefined(), 10_000);
  await transport.close();
});

it('a pod can stop after its NATS server has died', async () => {
  const [port = 0] = await freePorts(1);
  const server = serve(port);
  const { transport, until } = await connectPod([port]);
  server.kill('SIGKILL');
  await until(true, false);
  await expect(transport.quiesce()).resolves.toBeUndefined();
  await expect(transport.close()).resolves.toBeUndefined();
});

it('a pod can stop while its NATS server hangs', async () => {
  const [port = 0] = await freePorts(1);
  const server = serve(port);
  const { transport } = await connectPod([port]);
  server.kill('SIGSTOP');
  const beganMs = performance.now();
  await transport.quiesce();
  await transport.close();
  expect(performance.now() - beganMs).toBeLessThan(10_000);
});

it('a pod whose clock was set back by an hour reconnects promptly to a restarted server', async () => {
  const [port = 0] = await freePorts(1);
  const first = serve(port);
  const { transport, until } = await connectPod([port]);
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() - 3_600_000 });
  first.kill('SIGKILL');
  await until(true, false);
  serve(port);
  expect(await until(true, false, true)).toBe(true);
  await transport.close();
});
