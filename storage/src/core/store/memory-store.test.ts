import { assert } from '@circlet/shared/assert.ts';
import { describe, expect, it } from 'vitest';
import { MemoryStore } from './memory-store.ts';
import { conforms } from '../../../testing/store-conformance.ts';
import type { Locator, Store, Table } from './store.ts';

/** Corrupts an entry, as a failing disk would. */
function damage(store: Store, table: Table, at: Locator): void {
  assert(store instanceof MemoryStore, 'a memory store');
  store.damage(table, at);
}

describe('the memory store', () => {
  conforms({
    create: () => new MemoryStore(),
    damage,
  });
});

it('the memory store copies a Buffer, so that it does not share memory with a received frame', () => {
  const store = new MemoryStore();
  const frame = Buffer.from('keyvalue');
  store.put('rows', { prefix: 1, key: frame.subarray(0, 3) }, frame.subarray(3));
  frame.fill(0);
  const found = store.get('rows', { prefix: 1, key: Buffer.from('key') });
  expect(found).toEqual({ kind: 'found', value: new TextEncoder().encode('value') });
});

it('a rollback restores the size and the key index of the memory store', () => {
  const store = new MemoryStore();
  const at = (byte: number) => ({ prefix: 9 - byte, key: Uint8Array.of(byte) });
  const state = () => [store.bytes(), store.scanKeys(Uint8Array.of(0), Uint8Array.of(9), 9), store.isWriting];
  store.put('rows', at(1), new Uint8Array(10));
  store.put('rows', at(2), new Uint8Array(20));
  store.commit();
  store.put('rows', at(1), new Uint8Array(100));
  store.delete('rows', at(2));
  store.put('rows', at(3), new Uint8Array(300));
  store.put('hints', at(4), new Uint8Array(4));
  expect(state()).toEqual([404, [at(1), at(3)], true]);
  store.rollback();
  expect(state()).toEqual([30, [at(1), at(2)], false]);
});
