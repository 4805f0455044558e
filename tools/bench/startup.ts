import { spawn } from 'node:child_process';
import { hash, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { coordinatorSettings } from '@circlet/cluster/testing/coordinator-process.ts';
import { type LocalCluster, startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { Command } from 'commander';
import { bundle, ROOT } from '../scripts/build/bundle.ts';

/**
 * `npm run bench:startup`: the time from the start of a packaged coordinator's process to its first 200 for a key, against that of an
 * empty Hono server that is bundled the same way. Storage pods and NATS are running. Exits with 1 when a ratio is over the limit.
 */
const RATIO_MAX = 3;
const WITHIN_MS = 30_000;

const { rounds } = new Command('bench:startup')
  .option('--rounds <n>', 'starts of each server', Number, 15)
  .parse()
  .opts<{ rounds: number }>();
if (!Number.isInteger(rounds) || rounds < 1) throw new Error('--rounds must be a positive integer');

const TOKEN = randomUUID();
const KEY_PATH = '/v1/kv/bench/key';

interface Server {
  readonly args: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  readonly path: string;
}

function statusOf(port: number, path: string): Promise<number | undefined> {
  const options = {
    host: '127.0.0.1',
    port,
    path,
    agent: false,
    headers: { authorization: `Bearer ${TOKEN}` },
  };
  return new Promise((resolve, reject) => {
    get(options, (response) => response.resume().on('end', () => resolve(response.statusCode))).on(
      'error',
      reject,
    );
  });
}

/**
 * Returns the time from spawn to the first 200. Both servers print their port, so no polling competes with
 * them while they start.
 */
async function startupMs({ args, env, path }: Server, cache: NodeJS.ProcessEnv): Promise<number> {
  const beganMs = performance.now();
  const child = spawn(process.execPath, args, {
    env: { ...env, ...cache },
    stdio: ['ignore', 'pipe', 'inherit'],
    timeout: WITHIN_MS,
  });
  const exited = once(child, 'exit');
  try {
    for await (const line of createInterface(child.stdout)) {
      const port = /(?:^|"port":)(\d+)/.exec(line)?.[1];
      if (port === undefined) continue;
      while ((await statusOf(Number(port), path)) !== 200);
      return performance.now() - beganMs;
    }
    throw new Error(`${args.at(-1)} ended before it listened`);
  } finally {
    // A process writes its compile cache when it exits by itself.
    child.kill('SIGTERM');
    await exited;
  }
}

async function emptyServer(directory: string): Promise<Server> {
  await bundle({ 'null-server.mjs': 'tools/bench/null-server.ts' }, directory, 'node');
  return { args: [join(directory, 'null-server.mjs')], env: {}, path: '/kv/key' };
}

/**
 * Configures a coordinator as it is deployed: with the V8 flags of its shebang line, an access file, and a
 * bucket that has properties.
 */
async function coordinator(cluster: LocalCluster, directory: string): Promise<Server> {
  for (const [path, body] of [
    ['/v1/buckets/bench', '{"reconcile": "lww"}'],
    [`${KEY_PATH}?w=all`, 'x'.repeat(256)],
  ] as const) {
    const response = await fetch(`${cluster.urls[0]}${path}`, { method: 'PUT', body });
    if (!response.ok) throw new Error(`PUT ${path}: ${await response.text()}`);
  }
  const accessFile = join(directory, 'access.json');
  const grants = [{ buckets: ['bench'], may: ['read'] }];
  writeFileSync(
    accessFile,
    JSON.stringify({ tokens: [{ name: 'bench', sha256: hash('sha256', TOKEN), grants }] }),
  );
  const entry = join(ROOT, 'dist/coordinator/bin/coordinator.mjs');
  const flags = readFileSync(entry, 'utf8').split('\n', 1).join('').match(/--\S+/g) ?? [];
  return {
    args: [...flags, '--import', join(ROOT, 'dist/otel/register.mjs'), entry],
    env: { ...coordinatorSettings(cluster, 'starting'), CIRCLET_PORT: '0', CIRCLET_ACCESS_FILE: accessFile },
    path: KEY_PATH,
  };
}

const median = (values: readonly number[]): number =>
  values.toSorted((a, b) => a - b)[values.length >> 1] ?? NaN;

const cluster = await startLocalCluster({});
try {
  const { dataDir } = cluster.layout.shape;
  const servers = [await emptyServer(join(dataDir, 'null')), await coordinator(cluster, dataDir)];
  const caches = {
    'with a compile cache': { NODE_COMPILE_CACHE: join(dataDir, 'compiled') },
    'without one, as in an image': { NODE_DISABLE_COMPILE_CACHE: '1' },
  };
  for (const [name, cache] of Object.entries(caches)) {
    const times = servers.map((): number[] => []);
    // The first round fills the caches and does not count.
    for (let round = 0; round <= rounds; round++)
      for (const [index, server] of servers.entries()) times[index]?.push(await startupMs(server, cache));
    const [emptyMs = NaN, coordinatorMs = NaN] = times.map((all) => median(all.slice(1)));
    const ratio = coordinatorMs / emptyMs;
    process.stdout.write(
      `${name}: empty Hono server ${emptyMs.toFixed(0)} ms, coordinator ${coordinatorMs.toFixed(0)} ms, ratio ${ratio.toFixed(2)} (at most ${RATIO_MAX})\n`,
    );
    if (ratio > RATIO_MAX) process.exitCode = 1;
  }
} finally {
  await cluster.down();
}
