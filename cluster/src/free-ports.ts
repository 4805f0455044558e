import { randomInt } from 'node:crypto';
import { createServer, type Server } from 'node:net';

/** The offset of the admin port from the HTTP port. The CLI's default admin URL assumes it. */
export const ADMIN_PORT_AFTER = 100;

/**
 * The range lies below the kernel's ephemeral ports (from 32768 on Linux, 49152 elsewhere). An outgoing
 * connection could take an ephemeral port before the pod that it was allocated to starts listening, or while
 * that pod restarts.
 */
const FIRST = 12_000;
const BLOCKS = 90;
/** The second half of a block is left to the admin ports of the first. */
const BLOCK_PORTS = 2 * ADMIN_PORT_AFTER;

/** The ports of this process's blocks that it has not handed out yet. */
const unused: number[] = [];

/** Returns `count` loopback ports that are free now, consecutive if possible. No other process is given the same. */
export async function freePorts(count: number): Promise<readonly number[]> {
  const ports: number[] = [];
  while (ports.length < count) {
    const port = unused.shift();
    if (port === undefined) unused.push(...(await claimBlock()));
    else if (await isFree(port)) ports.push(port);
  }
  return ports;
}

/**
 * A port stays free until its pod has started, so two clusters that start together could both choose it. A process
 * therefore claims a block of ports, by listening on the last one until it exits. Returns the ports to hand out.
 */
async function claimBlock(): Promise<readonly number[]> {
  // A pod of a cluster that has just ended may still be calling its ports, so do not always begin with the same block.
  const start = randomInt(BLOCKS);
  for (let i = 0; i < BLOCKS; i++) {
    const first = FIRST + ((start + i) % BLOCKS) * BLOCK_PORTS;
    const claim = await tryToListen(first + BLOCK_PORTS - 1, '127.0.0.1');
    if (claim === undefined) continue;
    claim.unref();
    return Array.from({ length: ADMIN_PORT_AFTER - 1 }, (_, n) => first + n);
  }
  throw new Error(`no free ports on 127.0.0.1 from ${FIRST} to ${FIRST + BLOCKS * BLOCK_PORTS - 1}`);
}

/** Whether the port can be listened on. */
export async function isFree(port: number, host = '127.0.0.1'): Promise<boolean> {
  const server = await tryToListen(port, host);
  await server?.[Symbol.asyncDispose]();
  return server !== undefined;
}

function tryToListen(port: number, host: string): Promise<Server | undefined> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once('error', () => resolve(undefined));
    server.listen({ port, host, exclusive: true }, () => resolve(server));
  });
}
