import { randomBytes, randomInt } from 'node:crypto';
import type { Phase } from '../runner/load.ts';
import type { Target } from './target.ts';

export interface Sizes {
  readonly clients: number;
  readonly keys: number;
  readonly operations: number;
  readonly valueBytes: number;
}

/** One row of the benchmark's table. */
export interface Workload {
  readonly name: string;
  readonly title: string;
  readonly metric: 'serverCpuUs' | 'p50Ms' | 'perSecond';
  /** The workload of a peer to compare with, if it is another one. */
  readonly comparedWith?: string;
  /** Returns undefined if the target cannot run the workload. */
  phaseOf(target: Target): Phase | undefined;
}

/** A phase that stores keys before the rounds. */
export type Load = Phase & { readonly name: string };

const BATCH_OPERATIONS = 64;
const BATCH_CLIENTS = 8;
const LARGE_BYTES = 64 * 1024;
const LARGE_CLIENTS = 16;
/** This leaves half of a machine with two cores idle. */
export const STEADY_PER_SECOND = 120;
const STEADY_MS_MAX = 3_000;

/** Returns the phases that store every key that `workloadsOf` reads. */
export function loadsOf(sizes: Sizes, target: Target): readonly Load[] {
  const { keys } = sizes;
  const large = randomBytes(LARGE_BYTES);
  return [
    smallLoadOf(sizes, target),
    {
      name: 'load-large',
      clients: LARGE_CLIENTS,
      operations: largeKeysOf(sizes),
      run: (client, n) => target.put(client, keys + n, large),
    },
  ];
}

/** Every key gets another value, or a store that compresses would hold next to nothing. */
export function smallLoadOf({ clients, keys, valueBytes }: Sizes, target: Target): Load {
  const run = (client: number, n: number) => target.put(client, n, randomBytes(valueBytes));
  return { name: 'load', clients, operations: keys, run };
}

export function workloadsOf(sizes: Sizes): readonly Workload[] {
  const { clients, keys, operations, valueBytes } = sizes;
  const share = (divisor: number) => Math.ceil(operations / divisor);
  // Values differ, because SQLite skips a write that changes no byte.
  const values = Array.from({ length: 256 }, () => randomBytes(valueBytes));
  const largeValues = Array.from({ length: 16 }, () => randomBytes(LARGE_BYTES));
  const put = (target: Target) => (client: number) => target.put(client, randomInt(keys), pick(values));
  const get = (target: Target) => (client: number) => target.get(client, randomInt(keys));
  const batchKeys = () => Array.from({ length: BATCH_OPERATIONS }, () => randomInt(keys));
  const batches = {
    clients: Math.min(BATCH_CLIENTS, clients),
    operations: share(BATCH_OPERATIONS),
    operationsPerRun: BATCH_OPERATIONS,
  };
  // Each client has its own large keys: concurrent puts would add siblings, which only Circlet keeps.
  const largeKey = (client: number) =>
    keys + client + LARGE_CLIENTS * randomInt(largeKeysOf(sizes) / LARGE_CLIENTS);
  const large = { clients: LARGE_CLIENTS, operations: share(30) };
  const metric = 'serverCpuUs';
  return [
    {
      name: 'put',
      title: `put, ${clients} clients`,
      metric,
      phaseOf: (target) => ({ clients, operations, run: put(target) }),
    },
    {
      name: 'replace',
      title: `put with replace=1, ${clients} clients`,
      metric,
      comparedWith: 'put',
      phaseOf: ({ replace }) =>
        replace && { clients, operations, run: (client) => replace(client, randomInt(keys), pick(values)) },
    },
    {
      name: 'get',
      title: `get, ${clients} clients`,
      metric,
      phaseOf: (target) => ({ clients, operations, run: get(target) }),
    },
    {
      name: 'batch-put',
      title: `put in a batch of ${BATCH_OPERATIONS}`,
      metric,
      comparedWith: 'put',
      phaseOf: ({ batch }) =>
        batch && { ...batches, run: (client) => batch.put(client, batchKeys(), pick(values)) },
    },
    {
      name: 'batch-get',
      title: `get in a batch of ${BATCH_OPERATIONS}`,
      metric,
      comparedWith: 'get',
      phaseOf: ({ batch }) => batch && { ...batches, run: (client) => batch.get(client, batchKeys()) },
    },
    {
      name: 'steady',
      title: `half and half, ${STEADY_PER_SECOND} a second`,
      metric,
      phaseOf: (target) => ({
        clients,
        operations: share(2),
        msMax: STEADY_MS_MAX,
        perSecond: STEADY_PER_SECOND,
        run: (client, n) => (n % 2 === 0 ? put : get)(target)(client),
      }),
    },
    {
      name: 'lone-put',
      title: 'latency of a lone put, p50',
      metric: 'p50Ms',
      phaseOf: (target) => ({ clients: 1, operations: share(30), run: put(target) }),
    },
    {
      name: 'large-put',
      title: `put of 64 KiB, ${LARGE_CLIENTS} clients`,
      metric,
      phaseOf: (target) => ({
        ...large,
        run: (client) => target.put(client, largeKey(client), pick(largeValues)),
      }),
    },
    {
      name: 'large-get',
      title: `get of 64 KiB, ${LARGE_CLIENTS} clients`,
      metric,
      phaseOf: (target) => ({
        ...large,
        operations: share(10),
        run: (client) => target.get(client, largeKey(client)),
      }),
    },
  ];
}

export const pick = (pool: readonly Buffer[]) => pool[randomInt(pool.length)] as Buffer;

/** About a hundredth of the keys, and the same number for each client. */
function largeKeysOf({ keys }: Sizes): number {
  return LARGE_CLIENTS * Math.ceil(keys / 100 / LARGE_CLIENTS);
}
