import { beginChange, finishChange, switchReads } from '@circlet/shared/placement/change.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import { expect, it } from 'vitest';
import { ring, storeWith } from '../../../testing/pods.ts';
import { topologyOf } from '../../../testing/ring.ts';
import { StoreOutdated } from '../store/store.ts';
import { RoundRecord } from './round-record.ts';

const THREE = topologyOf(['a', 'b', 'c']);

// @rule 38
it('an old copy of a disk is refused until N has fallen to 1, because other copies still exist', () => {
  const reaped = { atMs: 1, expiredMs: 1, epochs: THREE.owners.map(() => THREE.epoch + 1) };
  const switching = switchReads(
    beginChange({ ...THREE, epoch: THREE.epoch + 2, reaped }, { kind: 'replicas', replicas: 1 }),
  );
  const check = (topology: Topology) =>
    new RoundRecord(storeWith('a', THREE), 'a').check(ring(THREE), ring(topology));
  expect(() => check(switching)).toThrow(StoreOutdated);
  expect(() => check(finishChange(switching))).not.toThrow();
});
