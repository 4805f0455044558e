import { createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { freePorts } from './free-ports.ts';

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
