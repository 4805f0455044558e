import { markdownTable } from '../../../docs/markdown-table.ts';
import { measureDiskOperations } from '../../volume/disk-operations.ts';
import { Samples } from '../../runner/rounds.ts';
import { medianOf, rounded } from '../cells.ts';
import type { Section } from '../section.ts';
import { STORES, startersOf } from '../stores.ts';

const IOPS = 200;
/** Together with the engine's cache, a tenth of a store. */
const VOLUME = { iops: IOPS, cacheBytes: 20 * 2 ** 20 };
const SMALL = { ...VOLUME, keys: 500_000, valueBytes: 256 };
const LARGE = { ...VOLUME, keys: 60_000, valueBytes: 4_096 };
const NODES = { CIRCLET_DISK_IOPS: `${IOPS}`, CIRCLET_CACHE_KIB: '4096' };
/** SQLite does all its work within a second. The others defer some to compactions. */
const WRITE_SECONDS: Readonly<Record<string, number>> = { circlet: 15, rocksdb: 90, etcd: 40 };
const ROWS = Object.entries({
  'cached overwrite': 'Overwrites, cached',
  overwrite: 'Overwrites, cold',
  'new key': 'New keys, cold',
  get: 'Gets, cold',
});
const COLUMNS = { ...STORES, 'large circlet': 'SQLite, 4 KiB', 'large rocksdb': 'RocksDB, 4 KiB' };

export const disks: Section = {
  name: 'disks',

  async measure() {
    const samples = new Samples();
    for (const start of startersOf(256, NODES)) {
      await using target = await start();
      const writeSeconds = WRITE_SECONDS[target.name] ?? 0;
      samples.include(await measureDiskOperations(target, { ...SMALL, writeSeconds }));
    }
    // Both engines, without etcd. Larger values cause compactions sooner.
    for (const start of startersOf(256, NODES).slice(0, 2)) {
      await using target = await start();
      const writeSeconds = (WRITE_SECONDS[target.name] ?? 0) / 2;
      samples.include(await measureDiskOperations(target, { ...LARGE, writeSeconds }), 'large ');
    }
    return samples;
  },

  tables: (samples) => ({
    disks: markdownTable(
      ['A second (disk operations each)', ...Object.values(COLUMNS)],
      ROWS.map(([kind, title]) => [
        title,
        ...Object.keys(COLUMNS).map((store) => {
          const figure = (name: string) => rounded(medianOf(samples, `${store} ${kind} ${name}`));
          return samples.has(`${store} ${kind} rate`) ? `${figure('rate')} (${figure('operations')})` : '';
        }),
      ]),
    ),
  }),
};
