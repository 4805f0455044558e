import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { expect, it } from 'vitest';
import { runThroughFaults } from '../testing/faulty-proxy-run.ts';

const cluster = await clusterForFile();

/** The phases of the last run outlast leases, heartbeats and the bound of `current`. */
const RUNS = [
  ...Array.from({ length: 10 }, (_, i) => ({ seed: 3 + i, phaseMs: 600 })),
  { seed: 13, phaseMs: 24_000 },
];

it.each(RUNS)(
  'long-lived calls are right and running after the proxy faults of seed $seed',
  async ({ seed, phaseMs }) => {
    expect(await runThroughFaults(cluster.url, seed, phaseMs)).toEqual([]);
  },
  240_000,
);
