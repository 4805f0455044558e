import type { StoreFiles } from '../engines/durable/durable-engine.ts';
import { walPathOf, watermarkPathOf } from './integrity/wal-watermark.ts';

/** The name of the SQLite file in a node's data directory. */
export const STORE_FILE = 'store.sqlite';

export const SQLITE_FILES: StoreFiles = {
  name: STORE_FILE,
  logs: [walPathOf],
  sideFiles: [watermarkPathOf],
  strayFiles: [(path) => `${path}-shm`],
};
