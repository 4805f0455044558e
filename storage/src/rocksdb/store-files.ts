import type { StoreFiles } from '../engines/durable/durable-engine.ts';

export const replacedPathOf = (path: string) => `${path}.replaced`;
export const stopsPathOf = (path: string) => `${path}.stops`;

export const ROCKSDB_FILES: StoreFiles = {
  name: 'store.rocksdb',
  isDirectory: true,
  logs: [],
  sideFiles: [stopsPathOf],
  strayFiles: [],
  replaced: replacedPathOf,
};
