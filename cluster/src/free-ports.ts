import { randomInt } from 'node:crypto';
import { createServer } from 'node:net';

/**
 * The range lies below the kernel's ephemeral ports (from 32768 on Linux, 49152 elsewhere). An outgoing
 * connection could take an ephemeral port before the pod that it was allocated to starts listening, or while
 * that pod restarts.
 */
const FIRST = 12_000;
const PORTS = 18_000;

/**
 * Each process counts up from a random offset, so a port that is allocated but not yet in use is unlikely to
 * be allocated again.
 */
let next = randomInt(PORTS);

/** Returns `count` loopback ports that are free now, consecutive if possible. */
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
export async function isFree(port: number, host = '127.0.0.1'): Promise<boolean> {
  try {
    const server = await listen(port, host);
    await new Promise((resolve) => server.close(resolve));
    return true;
  } catch {
    return false;
  }
}

function listen(port: number, host: string): Promise<ReturnType<typeof createServer>> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', reject);
    server.listen({ port, host, exclusive: true }, () => resolve(server));
  });
}
