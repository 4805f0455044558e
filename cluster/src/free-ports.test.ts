import { createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { freePorts } from './free-ports.ts';

it('no port is one that an outgoing connection could take, or that was promised before', async () => {
  const ports = [...(await freePorts(200)), ...(await freePorts(200))];
  expect([new Set(ports).size, ports.filter((port) => port >= 32_768)]).toEqual([400, []]);
});

it('one that is listened on is passed over', async () => {
  const [last = 0] = await freePorts(1);
  // If somebody else has it, that does as well.
  const server = createServer();
  await new Promise<unknown>((resolve) =>
    server.once('error', resolve).listen(last + 1, '127.0.0.1', () => resolve(undefined)),
  );
  onTestFinished(() => void server.close());
  expect(await freePorts(2)).not.toContain(last + 1);
});
