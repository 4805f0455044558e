import { randomBytes } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { cpuUs } from '../runner/cpu.ts';
import { measureAll } from '../runner/load.ts';
import { quantile } from '../runner/statistics.ts';
import type { Target, WatchTarget } from './target.ts';
import type { Sizes } from './workloads.ts';

/** A workload with several figures, by their titles. A store may lack some. */
export interface WatchWorkload {
  readonly name: string;
  run(target: Target, watches: WatchTarget): Promise<Readonly<Record<string, number>>>;
}

/** With three of each, every member of etcd takes puts for the watchers of every member. */
const MEMBERS = 3;
const WATCHERS = 1_000;
const LOCK_MS_MAX = 5_000;
/** Lets the slowest replica finish, so that each put meets an idle store. */
const PAUSE_MS = 5;
const EVENT_MS_MAX = 30_000;

export function watchWorkloadsOf(sizes: Sizes): readonly WatchWorkload[] {
  const share = (divisor: number) => Math.ceil(sizes.operations / divisor);
  return [
    { name: 'watch', run: (target, watches) => latency(target, watches, sizes, share(30)) },
    { name: 'watchers', run: (target, watches) => fanOut(target, watches, sizes, share(600)) },
    {
      name: 'lock',
      run: async (_, watches) => ({
        ...(await handovers(watches, 4, share(10))),
        ...(await handovers(watches, sizes.clients, share(10))),
      }),
    },
  ];
}

/** The watchers of one key. It times a put, and the event of the last of them. */
async function watched(target: Target, watches: WatchTarget, key: number, clients: readonly number[]) {
  let expected:
    | { readonly value: Buffer; readonly missing: Set<number>; done(atMs: number): void }
    | undefined;
  const stops: (() => Promise<void>)[] = [];
  for (const [watcher, client] of clients.entries()) {
    const onValue = (value: Uint8Array) => {
      if (expected?.value.equals(value) && expected.missing.delete(watcher) && expected.missing.size === 0)
        expected.done(performance.now());
    };
    stops.push(await watches.watch(client, key, onValue));
  }
  return {
    async put(client: number, value: Buffer) {
      const { promise, resolve, reject } = Promise.withResolvers<number>();
      expected = { value, missing: new Set(clients.keys()), done: resolve };
      using _ = globalThis.setTimeout(() => reject(new Error(`${target.name} sent no event`)), EVENT_MS_MAX);
      const sentMs = performance.now();
      const acknowledged = target.put(client, key, value).then(() => performance.now());
      const [ackMs, eventMs] = await Promise.all([acknowledged, promise]);
      await setTimeout(PAUSE_MS);
      return { sinceSentMs: eventMs - sentMs, sinceAckMs: eventMs - ackMs };
    },
    [Symbol.asyncDispose]: async () => void (await Promise.all(stops.map((stop) => stop()))),
  };
}

async function latency(target: Target, watches: WatchTarget, { valueBytes }: Sizes, puts: number) {
  await using stack = new AsyncDisposableStack();
  const keys = [];
  for (let key = 0; key < MEMBERS; key++) keys.push(stack.use(await watched(target, watches, key, [key])));
  const times: { readonly sinceSentMs: number; readonly sinceAckMs: number }[] = [];
  for (let n = 0; times.length < puts; n++)
    for (const key of keys) times.push(await key.put(n % MEMBERS, randomBytes(valueBytes)));
  const [acked, sent] = [times.map((each) => each.sinceAckMs), times.map((each) => each.sinceSentMs)];
  return {
    'acknowledged put to event, p50, ms': quantile(acked, 0.5),
    'acknowledged put to event, p99, ms': quantile(acked, 0.99),
    'sent put to event, p50, ms': quantile(sent, 0.5),
    'sent put to event, p99, ms': quantile(sent, 0.99),
  };
}

async function fanOut(target: Target, watches: WatchTarget, { valueBytes }: Sizes, puts: number) {
  await using key = await watched(target, watches, MEMBERS, new Array<number>(WATCHERS).fill(0));
  await key.put(0, randomBytes(valueBytes));
  const pids = Object.values(target.servers).flat();
  const [readsBefore = 0, beforeUs] = [await watches.reads?.(), cpuUs(pids)];
  const times: number[] = [];
  while (times.length < puts) times.push((await key.put(0, randomBytes(valueBytes))).sinceSentMs);
  const [afterUs, reads] = [cpuUs(pids), await watches.reads?.()];
  return {
    '1,000 watchers: sent put to last event, p50, ms': quantile(times, 0.5),
    '1,000 watchers: server CPU per change, ms': (afterUs - beforeUs) / puts / 1_000,
    ...(reads !== undefined && { '1,000 watchers: reads per change': (reads - readsBefore) / puts }),
  };
}

/** Each worker releases the lock as soon as it has it, and asks again. A turn counts only if the owner has changed. */
async function handovers(watches: WatchTarget, clients: number, operations: number) {
  const workers = await Promise.all(
    Array.from({ length: clients }, (_, client) => watches.contender(client)),
  );
  let last = { client: -1, token: 0n };
  let [turns, changes] = [0, 0];
  const run = async (client: number) =>
    await workers[client]?.((token) => {
      if (token <= last.token) throw new Error('the tokens of the lock do not grow');
      turns++;
      if (client !== last.client) changes++;
      last = { client, token };
    });
  const { perSecond } = await measureAll({ clients, operations, msMax: LOCK_MS_MAX, run });
  return { [`handovers of a lock a second, ${clients} workers`]: (perSecond * changes) / turns };
}
