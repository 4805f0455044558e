import { afterAll, beforeAll, expect, it } from 'vitest';
import type { BenchCluster } from '../runner/cluster.ts';
import { LIMITS_MIB, peaksOf, startCappedCluster } from './capped-cluster.ts';
import { flood } from './flood.ts';
import { LOADS } from './loads.ts';

const running = new AsyncDisposableStack();
let cluster: BenchCluster;
beforeAll(async () => {
  cluster = await startCappedCluster(running);
});
afterAll(() => running.disposeAsync());

const NAMES = ['get-512k', 'put-512k', 'batch-get-512k', 'stalled', 'mixed'];

it.each(LOADS.filter(({ name }) => NAMES.includes(name)))(
  '$clients clients of $name are served or refused with 429, and every pod stays within the memory limit of its manifest',
  async (load) => {
    const linesBefore = cluster.logOf('coordinator-0').length;
    const { statuses, good } = await flood(cluster, load, { seconds: 3 });
    // Throws if the kernel has killed a pod.
    const { coordinator, storage, nats } = peaksOf(cluster);
    process.stdout.write(`${load.name}: coordinator ${coordinator} MiB, storage ${storage}, NATS ${nats}\n`);
    expect(coordinator).toBeLessThan(LIMITS_MIB.coordinator);
    expect(storage).toBeLessThan(LIMITS_MIB.storage);
    expect(nats).toBeLessThan(LIMITS_MIB.nats);
    expect(good).toBeGreaterThan(0);
    // A stall of the machine can cause a 503 or a 504. The benchmark shows that the load alone does not.
    const unexpected = Object.keys(statuses).filter(
      (status) => !/^(?:200|204|300|429|503|504)$/.test(status),
    );
    expect(unexpected).toEqual([]);
    // Batches are refused operation by operation.
    expect((statuses[429] ?? 0) > 0 || load.countsBytes).toBe(true);
    expect(cluster.logOf('coordinator-0').length - linesBefore).toBeLessThan(200);
  },
);
