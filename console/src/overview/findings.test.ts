import type { ClusterSummary } from '@circlet/shared/api/cluster.ts';
import { expect, it } from 'vitest';
import { verdictOf } from './findings.ts';

it('while N falls to 1, the overview does not promise a majority with one node down', () => {
  const summary = { replicas: 3, nodes: { up: 4, down: 1 } } as ClusterSummary;
  expect(verdictOf(summary).detail).toContain('reads and writes continue');
  expect(verdictOf({ ...summary, replicasChange: { from: 3, to: 1 } }).detail).toContain('can fail');
});
