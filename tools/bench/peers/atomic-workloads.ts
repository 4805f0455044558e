import { randomBytes, randomInt } from 'node:crypto';
import type { Target } from './target.ts';
import { transactionWorkloadsOf } from './transaction-workloads.ts';
import { type Load, pick, type Sizes, type Workload } from './workloads.ts';

/** A compare-and-set loop manages few increments, so the phase also ends by time. */
const COUNTER_MS_MAX = 5_000;

/** Returns the phase that creates every key of `atomicWorkloadsOf`, if the target has atomic keys. */
export function atomicLoadsOf(sizes: Sizes, { atomic }: Target): readonly Load[] {
  if (atomic === undefined) return [];
  const value = randomBytes(sizes.valueBytes);
  return [
    {
      name: 'load-atomic',
      clients: sizes.clients,
      operations: sizes.clients * keysPerClient(sizes),
      run: (client, n) => atomic.compareAndSet(client, n, value),
    },
  ];
}

export function atomicWorkloadsOf(sizes: Sizes): readonly Workload[] {
  const { clients, operations, valueBytes } = sizes;
  const values = Array.from({ length: 256 }, () => randomBytes(valueBytes));
  // Each client has its own keys, so that no comparison fails.
  const keyOf = (client: number) => client + clients * randomInt(keysPerClient(sizes));
  return [
    {
      name: 'cas',
      title: `compare-and-set, ${clients} clients`,
      metric: 'serverCpuUs',
      phaseOf: ({ atomic }) =>
        atomic && {
          clients,
          operations,
          run: (client) => atomic.compareAndSet(client, keyOf(client), pick(values)),
        },
    },
    {
      name: 'atomic-get',
      title: `linearizable get, ${clients} clients`,
      metric: 'serverCpuUs',
      phaseOf: ({ atomic }) =>
        atomic && { clients, operations, run: (client) => atomic.get(client, keyOf(client)) },
    },
    {
      name: 'counter',
      title: `one counter, ${clients} clients`,
      metric: 'perSecond',
      phaseOf: ({ atomic }) => {
        const increment = atomic?.increment;
        if (increment === undefined) return undefined;
        const counts = new Set<number>();
        const run = async (client: number) => {
          const count = await increment(client);
          if (counts.has(count)) throw new Error(`two increments returned ${count}`);
          counts.add(count);
        };
        return { clients, operations, msMax: COUNTER_MS_MAX, run };
      },
    },
    ...transactionWorkloadsOf(sizes, keysPerClient(sizes)),
  ];
}

function keysPerClient({ keys, clients }: Sizes): number {
  return Math.ceil(keys / clients);
}
