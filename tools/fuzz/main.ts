import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { setPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { startEmbedded } from '@circlet/cluster/embedded.ts';
import { MemoryBus } from '@circlet/shared/adapters/memory-bus.ts';
import type { Address } from '@circlet/shared/host/machine.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { program } from 'commander';
import { Liar } from './frames.ts';
import { badRequest, samples, send } from './requests.ts';

/**
 * `npm run fuzz`: a cluster in this process is sent requests with mistakes in them, and another one frames, for half of the time each. It ends with the first
 * input that breaks anything: an exception that nobody caught, a 500, an event that a machine threw on, others who are not served, more memory than a pod may
 * have. That is kept in `.scratch/`.
 */
const MB_MAX = 512;
const AT_ONCE = 64;
const PODS: readonly Address[] = [
  { role: 'coordinator', name: 'coordinator-0', boot: undefined },
  ...['storage-0', 'storage-1', 'storage-2'].map((name) => ({
    role: 'storage' as const,
    name,
    boot: undefined,
  })),
];
/** The alarms of a machine that met its own bug. */
const BUGS = ['event_dropped', 'machine_discarded', 'http_handler_failed'];

program
  .description('Look for input that breaks a pod')
  .option('--seconds <n>', 'how long', Number, 120)
  .option('--seed <n>', 'what is drawn', Number, Date.now() % 2 ** 31)
  .parse();
const { seconds, seed } = program.opts<{ readonly seconds: number; readonly seed: number }>();
const prng = new Prng(seed);
let last: readonly Uint8Array[] = [];
let mbMost = 0;
let served = 0;

function broken(what: string): never {
  const directory = join(import.meta.dirname, '../../.scratch', `fuzz-${seed}`);
  mkdirSync(directory, { recursive: true });
  for (const [i, bytes] of last.entries()) writeFileSync(join(directory, `${i}`), bytes);
  process.stderr.write(`fuzz: ${what}\nSeed ${seed}. What was sent last is in ${directory}\n`);
  process.exit(1);
}

/** Calls `attack` until the time is over, and looks after each round how the cluster is. */
async function phase(
  name: string,
  attack: (of: {
    readonly url: string;
    readonly bus: MemoryBus;
  }) => Promise<{ readonly round: () => Promise<number> }>,
): Promise<void> {
  const dataDir = mkdtempSync(join(tmpdir(), 'circlet-fuzz-'));
  const bus = new MemoryBus();
  const cluster = await startEmbedded({
    dataDir,
    port: 0,
    adminPort: 0,
    version: 'fuzz',
    bus,
    notice: (pod, { event, fields }) => {
      if (BUGS.includes(event)) broken(`${event} at ${pod}: ${JSON.stringify(fields)}`);
    },
    fatal: (error) => broken(`a pod ended: ${String(error)}`),
  });
  const { round } = await attack({ url: cluster.url, bus });
  const endMs = performance.now() + (seconds * 1000) / 2;
  let count = 0;
  for (let shownMs = 0; performance.now() < endMs; ) {
    count += await round();
    const mb = process.memoryUsage.rss() / 1e6;
    mbMost = Math.max(mbMost, mb);
    if (mb > MB_MAX) broken(`${mb.toFixed(0)} MB are in use, and ${MB_MAX} are allowed`);
    if (performance.now() - shownMs < 10_000) continue;
    shownMs = performance.now();
    process.stdout.write(`${name}: ${count}, ${mb.toFixed(0)} MB\n`);
  }
  if (count < seconds) broken(`only ${count} ${name} were sent`);
  await cluster.stop();
  rmSync(dataDir, { recursive: true, force: true });
}

process.on('uncaughtException', (error) => broken(`nobody caught ${error.stack ?? String(error)}`));
process.on('unhandledRejection', (error) => broken(`nobody caught ${String(error)}`));
// Whatever else runs here comes first.
setPriority(19);

await phase('requests', async ({ url }) => {
  const port = Number(new URL(url).port);
  const others = `${url}/v1/kv/others/k`;
  await fetch(`${url}/v1/kv/b/k`, { method: 'PUT', body: 'v' });
  const context = (await fetch(`${url}/v1/kv/b/k`)).headers.get('circlet-context') ?? '';
  await fetch(`${url}/v1/kv/b/l`, { method: 'PUT', body: 'v' });
  const { cursor } = (await (await fetch(`${url}/v1/kv/b?limit=1`)).json()) as { readonly cursor: string };
  const good = samples(context, cursor);
  let othersContext = {};
  return {
    async round() {
      last = Array.from({ length: AT_ONCE }, () => badRequest(good, prng));
      const answers = await Promise.all(last.map((bytes) => send(port, bytes)));
      served += answers.filter((answer) => answer.startsWith('HTTP/1.1 204')).length;
      const bug = answers.findIndex((answer) => answer.startsWith('HTTP/1.1 500'));
      if (bug >= 0) {
        last = last.slice(bug, bug + 1);
        broken(`a request is a 500: ${answers[bug]}`);
      }
      const { status, headers } = await fetch(others, { method: 'PUT', body: 'v', headers: othersContext });
      othersContext = { 'circlet-context': headers.get('circlet-context') };
      if (status !== 204) broken(`somebody else gets ${status}`);
      return AT_ONCE;
    },
  };
});

if (served === 0) broken('no write was answered, so nothing behind the parsers was tried');

await phase('frames', async ({ url, bus }) => {
  const liar = new Liar(bus, 'local', PODS, prng);
  return {
    async round() {
      // So that there is something to hear. What comes of it is not looked at: who has the cluster's secret can keep it from serving.
      const value = `${url}/v1/kv/b/${prng.u32() % 100}`;
      await Promise.all([
        fetch(value, { method: 'PUT', body: 'v', signal: AbortSignal.timeout(500) }).catch(() => undefined),
        fetch(value, { signal: AbortSignal.timeout(500) }).catch(() => undefined),
      ]);
      last = Array.from({ length: 2 * AT_ONCE }, () => liar.lie() ?? new Uint8Array(0));
      await new Promise((wake) => setImmediate(wake));
      return last.length;
    },
  };
});

process.stdout.write(`Nothing broke in ${seconds} s, seed ${seed}; at most ${mbMost.toFixed(0)} MB.\n`);
process.exit(0);
