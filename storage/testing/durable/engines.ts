import { ROCKSDB } from '../../src/rocksdb/definition.ts';
import { SQLITE } from '../../src/sqlite/definition.ts';

/** Every durable engine passes the tests in `src/engines/durable`. */
export const ENGINES = await Promise.all(
  [SQLITE, ROCKSDB].map(async (definition) => {
    const loaded = await definition.load();
    return {
      name: definition.name,
      definition,
      /** The store's name in its data directory. */
      file: definition.files.name,
      open: (path: string) => loaded.openStore({ path, cacheKiB: 1024 }),
      /** Opens the engine as a node does, and adds the names of its log events to `events`. */
      start: (dataDir: string, events: string[] = []) =>
        loaded.forNode({ dataDir, cacheKiB: 1024 })(({ event }) => events.push(event)),
    };
  }),
);

export type TestedEngine = (typeof ENGINES)[number];
