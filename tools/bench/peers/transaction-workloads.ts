import { randomBytes, randomInt } from 'node:crypto';
import type { Sizes, Workload } from './workloads.ts';

const KEYS = 3;
const CONTENDED_KEYS = 10;
/** Contended transactions are slow, so their phases also end by time. */
const CONTENDED_MS_MAX = 5_000;

/** Transactions of three keys. Those without contention use the keys of the workload `cas`. */
export function transactionWorkloadsOf(sizes: Sizes, keysPerClient: number): readonly Workload[] {
  const { clients, operations } = sizes;
  const value = randomBytes(sizes.valueBytes);
  const ownKeys = (client: number) => someBelow(keysPerClient).map((n) => client + clients * n);
  const contended = { clients, operations, msMax: CONTENDED_MS_MAX };
  return [
    {
      name: 'transaction',
      title: `compare-and-set of three keys, ${clients} clients`,
      metric: 'serverCpuUs',
      phaseOf: ({ atomic: { transactions } = {} }) =>
        transactions && {
          clients,
          operations: Math.ceil(operations / 4),
          run: (client) => transactions.compareAndSet(client, ownKeys(client), value),
        },
    },
    {
      name: 'lone-transaction',
      title: 'compare-and-set of three keys, one client',
      metric: 'p50Ms',
      phaseOf: ({ atomic: { transactions } = {} }) =>
        transactions && {
          clients: 1,
          operations: Math.ceil(operations / 50),
          run: (client) => transactions.compareAndSet(client, ownKeys(client), value),
        },
    },
    {
      name: 'contended-puts',
      title: `puts of three of ten keys, ${clients} clients`,
      metric: 'perSecond',
      phaseOf: ({ atomic: { transactions } = {} }) =>
        transactions && {
          ...contended,
          run: (client) => transactions.put(client, contendedNames('value'), value),
        },
    },
    {
      name: 'contended-increments',
      title: `increments of three of ten keys, ${clients} clients`,
      metric: 'perSecond',
      phaseOf: ({ atomic: { transactions } = {} }) =>
        transactions && {
          ...contended,
          run: (client) => transactions.increment(client, contendedNames('counter')),
        },
    },
  ];
}

function contendedNames(prefix: string): readonly string[] {
  return someBelow(CONTENDED_KEYS).map((n) => `${prefix}-${n}`);
}

/** Draws three different numbers. A key beyond those that were loaded is created by its first transaction. */
function someBelow(limit: number): readonly number[] {
  const drawn = new Set<number>();
  while (drawn.size < KEYS) drawn.add(randomInt(Math.max(KEYS, limit)));
  return [...drawn];
}
