import { createServer } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ADMIN_PORT_AFTER, freePorts } from './free-ports.ts';

it('freePorts returns no ephemeral port, and no port twice', async () => {
  const ports = [...(await freePorts(200)), ...(await freePorts(200))];
  expect(new Set(ports).size).toBe(400);
  expect(ports.filter((port) => port >= 32_768)).toEqual([]);
});

it('freePorts skips a port that is in use', async () => {
  const [last = 0] = await freePorts(1);
  // If listening fails, another process has the port, which serves the test as well.
  const server = createServer();
  await new Promise<unknown>((resolve) =>
    server.once('error', resolve).listen(last + 1, '127.0.0.1', () => resolve(undefined)),
  );
  onTestFinished(() => void server.close());
  expect(await freePorts(2)).not.toContain(last + 1);
});

it('two processes that start at the same port are given different ones, before either listens', async () => {
  const portsOfNewProcess = async () => {
    vi.resetModules();
    const ports = await (await import('./free-ports.ts')).freePorts(150);
    return [...ports, ...ports.map((port) => port + ADMIN_PORT_AFTER)];
  };
  vi.doMock('node:crypto', () => ({ randomInt: () => 0 }));
  onTestFinished(() => void vi.doUnmock('node:crypto'));
  expect(new Set([...(await portsOfNewProcess()), ...(await portsOfNewProcess())]).size).toBe(600);
});
