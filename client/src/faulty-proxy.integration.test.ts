import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { expect, it } from 'vitest';
import { runThroughFaults } from '../testing/faulty-proxy-run.ts';

const cluster = await clusterForFile();

it.each([1, 2])(
  'long-lived calls are right and running after the proxy faults of seed %i',
  async (seed) => {
    expect(await runThroughFaults(cluster.url, seed, 200)).toEqual([]);
  },
  60_000,
);
