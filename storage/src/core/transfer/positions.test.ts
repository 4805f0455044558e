import { emptyState } from '@circlet/shared/causality/key-state.ts';
import { expect, it } from 'vitest';
import { MemoryStore } from '../store/memory-store.ts';
import { rowsAt } from './positions.ts';
import { keysOf, putRow } from '../../../testing/rows.ts';

it('rowsAt returns every row at a position, however many keys collide', () => {
  const store = new MemoryStore('d'.repeat(32));
  store.begin();
  for (const key of keysOf(100)) putRow(store, key, emptyState, { prefix: 7, key });
  store.commit();
  expect(rowsAt(store, 7)).toHaveLength(100);
  expect(rowsAt(store, 8)).toEqual([]);
});
