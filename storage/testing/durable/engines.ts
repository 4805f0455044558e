import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { openDespiteDamage } from '../../src/engines/durable/damage.ts';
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
      start: (dataDir: string, events: string[] = []) => {
        const log = ({ event }: LogEvent) => events.push(event);
        const open = () => loaded.forNode({ dataDir, cacheKiB: 1024 })(log);
        return openDespiteDamage(
          { ...definition, ...loaded },
          join(dataDir, definition.files.name),
          open,
          log,
        );
      },
    };
  }),
);

export type TestedEngine = (typeof ENGINES)[number];

export const ROCKS = must(
  ENGINES.find(({ definition }) => definition === ROCKSDB),
  'RocksDB is tested',
);
