import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { describe } from 'vitest';
import { conforms } from '../../testing/store-conformance.ts';
import type { Store } from '../core/store/store.ts';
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
    reopen: (store) => {
      store.close();
      return open(paths.get(store));
    },
  });
});
