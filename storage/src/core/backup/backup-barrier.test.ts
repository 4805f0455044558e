import { expect, it, vi } from 'vitest';
import { SteppedBackups } from '../../../testing/stepped-backups.ts';
import type { Cycle } from '../effects.ts';
import type { Store } from '../store/store.ts';
import { BackupBarrier, type BarrierNode } from './backup-barrier.ts';

/** The host rebuilds a node's machine after a failed commit, while the process and its backups go on. */
function tickOfRebuiltMachine(backups: SteppedBackups) {
  const barrier = new BackupBarrier({
    name: 'a',
    options: { backups },
    replicas: {},
  } as unknown as BarrierNode);
  barrier.tick({ now: { monoMs: 0 }, effects: [] } as unknown as Cycle);
  return barrier;
}

// @rule 32
it('a rebuilt machine keeps the hold of a backup that is being copied', () => {
  const backups = new SteppedBackups({} as Store);
  backups.hold.begin();
  backups.hold.beginCopying();
  expect(tickOfRebuiltMachine(backups).isHoldingHints).toBe(true);
});

it('a rebuilt machine ends a hold that was still waiting for the other members', () => {
  const backups = new SteppedBackups({} as Store);
  backups.hold.begin();
  expect(tickOfRebuiltMachine(backups).isHolding).toBe(false);
});

it('a member that has not ticked yet gives its host the topology before it asks for a listing', () => {
  const backups = { tick: vi.fn<() => void>(), list: vi.fn<() => void>() };
  const node = { options: { backups }, isMember: true, ring: { topology: {} } } as unknown as BarrierNode;
  new BackupBarrier(node).list({ role: 'coordinator', name: 'c' }, 1);
  expect(backups.tick).toHaveBeenCalledBefore(backups.list);
});
