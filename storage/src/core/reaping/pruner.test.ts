import { must } from '@circlet/shared/assert.ts';
import { emptyState } from '@circlet/shared/causality/key-state.ts';
import { Ring } from '@circlet/shared/ring/topology.ts';
import { expect, it, vi } from 'vitest';
import { locate } from '../hints/hint-ledger.ts';
import { MemoryStore } from '../store/memory-store.ts';
import { DIGEST_KEY } from '../../../testing/one-key.ts';
import { keysOwnedBy, ringOf, topologyOf } from '../../../testing/ring.ts';
import { fill, keysOf } from '../../../testing/rows.ts';
import { NO_HINT_FIELDS } from '../replica/replica.ts';
import { stateFields } from '../store/row.ts';
import { Pruner } from './pruner.ts';

it('a node prunes only the vnodes of the last round, since it may have restored older rows from a backup after an earlier one', () => {
  const [key] = keysOwnedBy(ringOf(['a', 'b', 'c']), ['a'], 1);
  const at = locate(must(key, 'a key'));
  const state = stateFields(DIGEST_KEY, emptyState, new Set());
  const row = { ...state, own: undefined, suspectSince: undefined, changedIn: 2, ...NO_HINT_FIELDS };
  const isPruned = (reapEpoch: number) => {
    const topology = topologyOf(['a', 'b', 'c'], 10);
    const epochs = [9, ...topology.owners.slice(1).map(() => reapEpoch)];
    const pruner = new Pruner(new MemoryStore(), DIGEST_KEY);
    pruner.adopt(new Ring({ ...topology, reaped: { atMs: 0, expiredMs: 5, epochs } }, DIGEST_KEY), true);
    return pruner.pruningFor(at, row) !== undefined;
  };
  expect(isPruned(9)).toBe(true);
  expect(isPruned(5)).toBe(false);
});

it('a pass goes on after a restart, unless a later round has ended, and asks for a purge at its end', () => {
  const store = Object.assign(new MemoryStore(), { purge: vi.fn<() => void>() });
  fill(store, keysOf(12_000));
  const rowsReadAfterStart = (reapEpoch: number) => {
    const topology = topologyOf(['a', 'b', 'c'], 10);
    const reaped = { atMs: 0, expiredMs: 5, epochs: topology.owners.map(() => reapEpoch) };
    const pruner = new Pruner(store, DIGEST_KEY);
    pruner.adopt(new Ring({ ...topology, reaped }, DIGEST_KEY), true);
    return pruner.runSlice({ rows: 11_000, bytes: Number.POSITIVE_INFINITY }, () => undefined)?.rows;
  };
  expect(rowsReadAfterStart(5)).toBe(11_000);
  expect(rowsReadAfterStart(9)).toBe(11_000);
  expect(store.purge).not.toHaveBeenCalled();
  // The last position is read again, because it may hold further rows.
  expect(rowsReadAfterStart(9)).toBe(1_001);
  expect(rowsReadAfterStart(9)).toBeUndefined();
  expect(store.purge).toHaveBeenCalledOnce();
});
