import { isHealthy } from '@circlet/otel/health-server.ts';
import { must } from '@circlet/shared/assert.ts';
import { withDisk } from '@circlet/shared/placement/change.ts';
import { expect, it } from 'vitest';
import { readyNet, storeWith } from '../testing/pods.ts';
import { diskOf, topologyOf } from '../testing/ring.ts';
import { readinessReport } from './health.ts';

it('a node that refills passes the plain probe, and the strict one only when it has its data', () => {
  const net = readyNet(withDisk(topologyOf(['a', 'b', 'c']), 'a', diskOf('a')), {}, ['a', 'b']);
  const report = (name: string, isStrict: boolean) =>
    readinessReport(must(net.pods.get(name), name).node, isStrict);
  // The refill needs c.
  net.run(30_000);
  expect(isHealthy(report('a', false))).toBe(true);
  expect(Object.keys(report('a', false))).toEqual(['checks']);
  expect(report('a', true).checks).toMatchObject({ refilled: 'not yet', writable: 'ok' });
  expect(isHealthy(report('b', true))).toBe(true);
  expect(report('b', true).members).toEqual([
    { name: 'a', state: 'refilling', status: 'alive' },
    { name: 'b', state: 'active', status: 'alive' },
    { name: 'c', state: 'active', status: 'down' },
  ]);

  net.start('c', { store: storeWith('c', must(net.pods.get('b')?.node.topology, 'a topology')) });
  net.run(30_000);
  expect(isHealthy(report('a', true))).toBe(true);
});

it('a node with a full disk fails only the strict probe', () => {
  const { node, store } = must(readyNet(topologyOf(['a', 'b', 'c'])).pods.get('a'), 'a');
  Object.assign(store, { readOnly: true });
  expect(isHealthy(readinessReport(node, false))).toBe(true);
  expect(readinessReport(node, true).checks['writable']).toBe('the disk is full');
});

it('a node whose disk has only the room that its restart freed fails the strict probe', () => {
  const { node } = must(readyNet(topologyOf(['a', 'b', 'c'])).pods.get('a'), 'a');
  expect([17e6, 1e8].map((free) => isHealthy(readinessReport(node, true, free)))).toEqual([false, true]);
});
