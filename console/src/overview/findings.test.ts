import type { ClusterSummary } from '@circlet/shared/api/cluster.ts';
import { expect, it } from 'vitest';
import { verdictOf } from './findings.ts';

it('while N falls to 1, the overview does not promise a majority with one node down', () => {
  const summary = { replicas: 3, nodes: { up: 4, down: 1 } } as ClusterSummary;
  expect(verdictOf(summary).detail).toContain('reads and writes continue');
  expect(verdictOf({ ...summary, replicasChange: { from: 3, to: 1 } }).detail).toContain('can fail');
});

it('just after an outage of NATS, the overview names NATS instead of the nodes that do not answer', () => {
  const outage = { reason: 'nodes_down', detail: 'Of 3 storage nodes, 3 do not answer.' };
  const summary = { replicas: 3, nodes: { up: 0, down: 3 }, outage, busRecovering: true } as ClusterSummary;
  expect(verdictOf(summary).detail).toMatch(/^NATS was unreachable/);
});
