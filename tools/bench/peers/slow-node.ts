import { spawn } from 'node:child_process';
import { randomBytes, randomInt } from 'node:crypto';
import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { must } from '@circlet/shared/assert.ts';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { Command } from 'commander';
import { aboveZero } from '../runner/flags.ts';
import { measureAll, poissonGapMs, sendUntil } from '../runner/load.ts';
import { print, tablePrinter } from '../runner/report.ts';
import { Samples } from '../runner/rounds.ts';
import { quantile } from '../runner/statistics.ts';
import { type StoreOptions, storesOf, withStoreOptions } from './stores.ts';
import type { Target, Victim } from './target.ts';

type Options = StoreOptions & Record<'rate' | 'seconds' | 'warmUp' | 'rest', number>;
type Requests = Readonly<Record<string, (client: number) => Promise<unknown>>>;
/** Begins a fault, and returns the function that ends it. */
type Fault = (victim: Victim) => Promise<() => unknown>;

/** The slowest requests of one kind, in ms. */
interface Tail {
  readonly request: string;
  readonly p90: number;
  readonly p99: number;
}

const VALUE = randomBytes(256);
/** Enough that slow responses hold up no other request. */
const CONNECTIONS = 256;
const KEYS = 100;

/** The kill comes last, because it leaves a process that is not warm. */
const FAULTS: Readonly<Record<string, Fault>> = {
  healthy: () => Promise.resolve(() => undefined),
  // This is the control for the next fault, because strace stops its process at every system call.
  traced: ({ pid }) => traceSyncs(pid),
  'syncs of 100 ms': ({ pid }) => traceSyncs(pid, '-e', 'inject=fsync,fdatasync:delay_enter=100000'),
  'stopped for 80 ms in 100': ({ pid }) => Promise.resolve(throttle(pid)),
  async killed(victim) {
    await victim.kill();
    return () => victim.restart();
  },
};

/** The latency of requests beside one slow storage process, and beside a dead one. It needs Linux and strace. */
export const preset = withStoreOptions(new Command('slow-node'))
  .option('--rate <n>', 'requests per second', aboveZero, 200)
  .option('--seconds <n>', 'length of each fault', aboveZero, 10)
  .option('--warm-up <n>', 'requests before the first fault', aboveZero, 10_000)
  .option(
    '--rest <n>',
    'seconds between two faults, in which a slow node becomes a lead again',
    aboveZero,
    12,
  )
  .action(async (options: Options) => void (await measureSlowNode(options)));

/** Prints a row for each fault. The samples have names such as "etcd, leader killed, put p99". */
export async function measureSlowNode(options: Options): Promise<Samples> {
  print(
    'The p90 / p99 in ms, from the moment at which the fault begins. Clients do not retry, and use a healthy member of etcd.',
  );
  const printRow = tablePrinter(52);
  const samples = new Samples();
  for (const start of storesOf(options, CONNECTIONS, 'load')) {
    await using target = await start();
    const requests = await warmUp(target, options);
    const kinds = Map.groupBy(target.victims, ({ kind }) => kind);
    for (const [turn, [fault, begin]] of Object.entries(FAULTS).entries())
      for (const kind of ['node', 'follower', 'leader']) {
        // The nodes take turns, because one that was slow has lost the lead of its atomic keys.
        const candidates = kinds.get(kind) ?? [];
        const victim = await candidates[turn % candidates.length]?.choose();
        if (victim === undefined) continue;
        const end = await begin(victim);
        const { tails, failed } = await measureBeside(victim, requests, options).finally(end);
        const name = `${target.name}, ${kind} ${fault}`;
        const row: Record<string, string> = { fault: name };
        for (const { request, p90, p99 } of tails) {
          samples.addAll(`${name}, ${request}`, { p90, p99 });
          row[request] = `${p90.toFixed(1)} / ${p99.toFixed(1)}`.padStart(17);
        }
        samples.add(`${name}, failed`, failed);
        printRow({ ...row, failed });
        await target.untilHealthy();
        if (target.cluster !== undefined) await setTimeout(1_000 * options.rest);
      }
  }
  return samples;
}

async function warmUp(target: Target, options: Options): Promise<Requests> {
  const transactions = must(target.atomic?.transactions, `${target.name} has transactions`);
  const accounts = () => [0, 1, 2].map((i) => `account-${i}-${randomInt(KEYS)}`);
  let keys = 0;
  while (keys < KEYS) await target.put(0, keys++, VALUE);
  const requests: Requests = {
    put: (client) => target.put(client, keys++, VALUE),
    get: (client) => target.get(client, randomInt(KEYS)),
    transaction: (client) => transactions.put(client, accounts(), VALUE),
  };
  const all = Object.values(requests);
  const run = (client: number, n: number) => must(all[n % all.length], 'a request')(client);
  await measureAll({ clients: 8, operations: options.warmUp, run });
  return requests;
}

/** A failed request counts with the time that it took. */
async function measureBeside(
  { otherClient }: Victim,
  requests: Requests,
  { rate, seconds }: Options,
): Promise<{ readonly tails: readonly Tail[]; readonly failed: number }> {
  const kinds = Object.entries(requests);
  const end = setTimeout(1_000 * seconds);
  let failed = 0;
  const tails = kinds.map(async ([request, send]) => {
    const arrivals = await sendUntil(
      end,
      () => poissonGapMs(rate / kinds.length),
      () => send(otherClient ?? randomInt(CONNECTIONS)).catch(() => failed++),
    );
    const latencies = arrivals.map(({ sentMs, doneMs }) => doneMs - sentMs);
    return { request, p90: quantile(latencies, 0.9), p99: quantile(latencies, 0.99) };
  });
  return { tails: await Promise.all(tails), failed };
}

/** A preloaded library would not reach etcd, which makes its system calls itself. */
async function traceSyncs(pid: number, ...flags: readonly string[]): ReturnType<Fault> {
  const syncs = ['-e', 'trace=fsync,fdatasync', ...flags];
  const strace = spawn('strace', ['-f', '-o', '/dev/null', ...syncs, '-p', `${pid}`]);
  const forget = atExit(() => strace.kill());
  const [said] = (await Promise.race([once(strace.stderr, 'data'), once(strace, 'exit')])) as [unknown];
  if (!String(said).includes('attached')) throw new Error(`strace could not attach: ${String(said)}`);
  return async () => {
    forget();
    strace.kill();
    await once(strace, 'exit');
  };
}

/** Stops a process as a CPU limit does. */
function throttle(pid: number): () => void {
  let resuming: NodeJS.Timeout | undefined;
  const resume = () => process.kill(pid, 'SIGCONT');
  const timer = setInterval(() => {
    process.kill(pid, 'SIGSTOP');
    resuming = globalThis.setTimeout(resume, 80);
  }, 100);
  return () => {
    clearInterval(timer);
    clearTimeout(resuming);
    resume();
  };
}
