import { randomInt } from 'node:crypto';
import { createServer } from 'node:net';

/**
 * Below those that the kernel gives to outgoing connections (from 32768 on Linux, 49152 elsewhere): one of these could be taken by
 * the first pod that connects, before the pod listens for which it was meant, or while that one restarts.
 */
const FIRST = 12_000;
const PORTS = 18_000;

/** Each process goes on from a place of its own, so that a port which is promised and not listened on yet is not promised again. */
let next = randomInt(PORTS);

/** `count` loopback ports that nobody listens on now, consecutive where that is so. */
export async function freePorts(count: number): Promise<readonly number[]> {
  const ports: number[] = [];
  for (let tried = 0; ports.length < count; tried++) {
    if (tried === PORTS)
      throw new Error(`no ${count} free ports on 127.0.0.1 from ${FIRST} to ${FIRST + PORTS - 1}`);
    const port = FIRST + (next++ % PORTS);
    if (await isFree(port)) ports.push(port);
  }
  return ports;
}

/** Whether the port can be listened on. */
export async function isFree(port: number): Promise<boolean> {
  try {
    const server = await listen(port);
    await new Promise((resolve) => server.close(resolve));
    return true;
  } catch {
    return false;
  }
}

function listen(port: number): Promise<ReturnType<typeof createServer>> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', reject);
    server.listen({ port, host: '127.0.0.1', exclusive: true }, () => resolve(server));
  });
}
