import '@circlet/shared/bin/no-fast-calls.mjs';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { startEmbedded } from '@circlet/cluster/embedded.ts';
import { MemoryBus } from '@circlet/shared/io/memory-bus.ts';
import type { Address } from '@circlet/shared/host/machine.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { program } from 'commander';
import { FrameFuzzer } from './frames.ts';
import { badRequest, samples, send } from './requests.ts';

/**
 * `npm run fuzz`: sends mutated HTTP requests to one in-process cluster and mutated bus frames to another,
 * for half of the time each. It stops at the first uncaught exception, 500 response, exception in a state
 * machine, failure to serve a well-behaved client, or breach of the memory limit. The last inputs are then
 * saved in `.scratch/`.
 */
const MB_MAX = 512;
const AT_ONCE = 64;
const PAUSE_MS = 1_000;
const PODS: readonly Address[] = [
  { role: 'coordinator', name: 'coordinator-0', boot: undefined },
  ...['storage-0', 'storage-1', 'storage-2'].map((name) => ({
    role: 'storage' as const,
    name,
    boot: undefined,
  })),
];
/** The log events that a pod emits when it hits a bug. */
const BUG_EVENTS = ['event_dropped', 'machine_discarded', 'http_handler_failed'];

program
  .description('Look for input that breaks a pod')
  .option('--seconds <n>', 'duration of the run', Number, 120)
  .option('--seed <n>', 'random seed', Number, Date.now() % 2 ** 31)
  .parse();
const { seconds, seed } = program.opts<{ readonly seconds: number; readonly seed: number }>();
const prng = new Prng(seed);
let lastInputs: readonly Uint8Array[] = [];
let peakMb = 0;
let served = 0;

function fail(reason: string): never {
  const directory = join(import.meta.dirname, '../../.scratch', `fuzz-${seed}`);
  mkdirSync(directory, { recursive: true });
  for (const [i, bytes] of lastInputs.entries()) writeFileSync(join(directory, `${i}`), bytes);
  process.stderr.write(`fuzz: ${reason}\nSeed ${seed}. The last inputs are in ${directory}\n`);
  process.exit(1);
}

const loopDelay = monitorEventLoopDelay();
loopDelay.enable();

/**
 * Returns a check of whether the machine has paused this process since the call. After a pause the coordinator may take
 * its nodes for dead, whatever the input was. Input that blocks the event loop uses CPU time, so it is no pause.
 */
function watchForPause(): () => boolean {
  const before = process.cpuUsage();
  loopDelay.reset();
  return () => {
    const { user, system } = process.cpuUsage(before);
    return loopDelay.max / 1e6 > PAUSE_MS && (user + system) / 1e3 < PAUSE_MS;
  };
}

/**
 * Starts a cluster and runs rounds of input against it for half of the time, checking memory after each
 * round.
 */
async function phase(
  name: string,
  prepare: (target: {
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
    log: (pod, { event, fields }) => {
      if (BUG_EVENTS.includes(event)) fail(`${event} at ${pod}: ${JSON.stringify(fields)}`);
    },
    fatal: (error) => fail(`a pod exited: ${String(error)}`),
  });
  const { round } = await prepare({ url: cluster.url, bus });
  const endMs = performance.now() + (seconds * 1000) / 2;
  let count = 0;
  for (let shownMs = 0; performance.now() < endMs;) {
    count += await round();
    const mb = process.memoryUsage.rss() / 1e6;
    peakMb = Math.max(peakMb, mb);
    if (mb > MB_MAX) fail(`${mb.toFixed(0)} MB are in use, and ${MB_MAX} are allowed`);
    if (performance.now() - shownMs < 10_000) continue;
    shownMs = performance.now();
    process.stdout.write(`${name}: ${count}, ${mb.toFixed(0)} MB\n`);
  }
  if (count < seconds) fail(`only ${count} ${name} were sent`);
  await cluster.stop();
  rmSync(dataDir, { recursive: true, force: true });
}

process.on('uncaughtException', (error) => fail(`uncaught exception: ${error.stack ?? String(error)}`));
process.on('unhandledRejection', (error) => fail(`unhandled rejection: ${String(error)}`));

await phase('requests', async ({ url }) => {
  const port = Number(new URL(url).port);
  const bystanderUrl = `${url}/v1/kv/others/k`;
  await fetch(`${url}/v1/kv/b/k`, { method: 'PUT', body: 'v' });
  const context = (await fetch(`${url}/v1/kv/b/k`)).headers.get('circlet-context') ?? '';
  await fetch(`${url}/v1/kv/b/l`, { method: 'PUT', body: 'v' });
  const { cursor } = (await (await fetch(`${url}/v1/kv/b?limit=1`)).json()) as { readonly cursor: string };
  const good = samples(context, cursor);
  let bystanderHeaders = {};
  return {
    async round() {
      const wasPaused = watchForPause();
      lastInputs = Array.from({ length: AT_ONCE }, () => badRequest(good, prng));
      const responses = await Promise.all(lastInputs.map((bytes) => send(port, bytes)));
      served += responses.filter((response) => response.startsWith('HTTP/1.1 204')).length;
      const bug = responses.findIndex((response) => response.startsWith('HTTP/1.1 500'));
      if (bug >= 0) {
        lastInputs = lastInputs.slice(bug, bug + 1);
        fail(`a request returned 500: ${responses[bug]}`);
      }
      const response = await fetch(bystanderUrl, {
        method: 'PUT',
        body: 'v',
        headers: bystanderHeaders,
      });
      const result = `a well-formed request from another client returned ${response.status} ${await response.text()}`;
      if (response.status === 204)
        bystanderHeaders = { 'circlet-context': response.headers.get('circlet-context') };
      else if ([503, 504].includes(response.status) && wasPaused())
        process.stdout.write(`The machine paused the fuzzer, and ${result}\n`);
      else fail(result);
      return AT_ONCE;
    },
  };
});

if (served === 0) fail('no write succeeded, so no code behind the parsers was exercised');

await phase('frames', async ({ url, bus }) => {
  const fuzzer = new FrameFuzzer(bus, 'local', PODS, prng);
  return {
    async round() {
      // Generate traffic to record. The results are not checked: a sender with the cluster's secret can stop
      // it from serving.
      const value = `${url}/v1/kv/b/${prng.u32() % 100}`;
      await Promise.all([
        fetch(value, { method: 'PUT', body: 'v', signal: AbortSignal.timeout(500) }).catch(() => undefined),
        fetch(value, { signal: AbortSignal.timeout(500) }).catch(() => undefined),
      ]);
      lastInputs = Array.from({ length: 2 * AT_ONCE }, () => fuzzer.sendMutated() ?? new Uint8Array(0));
      await new Promise((wake) => setImmediate(wake));
      return lastInputs.length;
    },
  };
});

process.stdout.write(`Nothing broke in ${seconds} s, seed ${seed}; at most ${peakMb.toFixed(0)} MB.\n`);
process.exit(0);
