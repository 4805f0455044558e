import type { StoreFiles } from '../engines/durable/durable-engine.ts';

export const ROCKSDB_FILES: StoreFiles = {
  name: 'store.rocksdb',
  isDirectory: true,
  logs: [],
  sideFiles: [],
  strayFiles: [],
};
