import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { describe, expect, it, vi } from 'vitest';
import { at, bytes, conforms, inTransaction, put } from '../../testing/store-conformance.ts';
import type { Store } from '../core/store/store.ts';
import { rowsAt } from '../core/transfer/positions.ts';
import { RocksStore } from './rocks-store.ts';

const directory = temporaryFolder();
const paths = new Map<Store, string>();

function open(path = join(directory, `${paths.size}.rocksdb`)): RocksStore {
  const store = new RocksStore({ path, cacheKiB: 1024 });
  paths.set(store, path);
  return store;
}

describe('the RocksDB store', () => {
  conforms({
    create: () => open(),
    damage: (store, table, where) =>
      inTransaction(store, () => (store as RocksStore).putCorrupt(table, where)),
    reopen: (store) => {
      store.close();
      return open(paths.get(store));
    },
  });
});

it('a repair finds the row at a position without a scan, also once the rows that shared it have gone', () => {
  const store = open();
  const names = ['a', 'b'];
  for (const name of names) put(store, 'rows', at(1, name), name.repeat(5_000));
  for (const name of names) inTransaction(store, () => store.delete('rows', at(1, name)));
  put(store, 'rows', at(1, 'c'), 'value');
  const scan = vi.spyOn(store.database, 'scan');
  expect(rowsAt(store, 1)).toEqual([{ kind: 'found', at: at(1, 'c'), value: bytes('value') }]);
  expect(rowsAt(store, 2)).toEqual([]);
  expect(scan).not.toHaveBeenCalled();
  store.close();
});
