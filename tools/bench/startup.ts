import { spawn } from 'node:child_process';
import { hash, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { coordinatorSettings } from '@circlet/cluster/testing/coordinator-process.ts';
import { Command } from 'commander';
import { bundle, ROOT } from '../scripts/build/bundle.ts';
import { BenchCluster, pathOf } from './runner/cluster.ts';
import { positive } from './runner/flags.ts';
import { expectStatus } from './runner/load.ts';
import { tablePrinter } from './runner/report.ts';
import { runRounds } from './runner/rounds.ts';

const RATIO_MAX = 3;
const WITHIN_MS = 30_000;
const TOKEN = randomUUID();

interface Server {
  readonly args: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  readonly path: string;
}

/**
 * The time from the start of a packaged coordinator's process to its first 200 for a key, against that of an
 * empty Hono server that is bundled the same way. Storage nodes and NATS are running. Exits with 1 when a ratio
 * is over the limit.
 */
export const preset = new Command('bench:startup')
  .option('--rounds <n>', 'starts of each server', positive, 15)
  .action(async ({ rounds }: { rounds: number }) => {
    await using cluster = await BenchCluster.start(1);
    const { dataDir } = cluster.local.layout.shape;
    const servers = {
      empty: await emptyServer(join(dataDir, 'null')),
      coordinator: await coordinator(cluster, dataDir),
    };
    const caches = {
      'with a compile cache': { NODE_COMPILE_CACHE: join(dataDir, 'compiled') },
      'without one, as in an image': { NODE_DISABLE_COMPILE_CACHE: '1' },
    };
    const printRow = tablePrinter(28);
    for (const [start, cache] of Object.entries(caches)) {
      // The warm-up fills the caches.
      const times = await runRounds(
        rounds,
        async (samples) => {
          for (const [name, server] of Object.entries(servers))
            samples.add(name, await startupMs(server, cache));
        },
        1,
      );
      const ratio = times.median('coordinator') / times.median('empty');
      printRow({
        start,
        'empty Hono server, ms': times.median('empty'),
        'coordinator, ms': times.median('coordinator'),
        [`ratio, at most ${RATIO_MAX}`]: ratio.toFixed(2),
      });
      if (ratio > RATIO_MAX) process.exitCode = 1;
    }
  });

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
async function coordinator({ http, local }: BenchCluster, directory: string): Promise<Server> {
  expectStatus(await http.request(0, 'PUT', '/v1/buckets/bench', Buffer.from('{"reconcile": "lww"}')), 200);
  expectStatus(await http.request(0, 'PUT', `${pathOf('key')}?w=all`, Buffer.alloc(256, 'x')), 204);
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
    env: { ...coordinatorSettings(local, 'starting'), CIRCLET_PORT: '0', CIRCLET_ACCESS_FILE: accessFile },
    path: pathOf('key'),
  };
}
