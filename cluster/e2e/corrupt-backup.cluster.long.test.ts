import { connect } from '@circlet/client/index.ts';
import { must } from '@circlet/shared/assert.ts';
import { fullKey } from '@circlet/shared/ring/key.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { runCli } from '../../cli/testing/cli.ts';
import { flipBitIn } from '../../storage/testing/durable/flip.ts';
import { startLocalCluster } from '../testing/local-cluster.ts';
import { allowLoggedErrors } from '../testing/logged-errors.ts';
import { until } from '../testing/until.ts';

const positionOf = (key: string) => locate(fullKey(Buffer.from('orders'), Buffer.from(key))).prefix;

beforeAll(() => allowLoggedErrors('machine_discarded', 'store_failed', 'store_salvaged', 'row_suspect'));

it.each(['sqlite', 'rocksdb'])(
  'on %s, flipped bits on two of three nodes spoil no backup after the one that meets them',
  { timeout: 300_000 },
  async (engine) => {
    // The slow scrub stands for a large store, in which a pass takes days.
    const storage = { CIRCLET_ENGINE: engine, CIRCLET_SCRUB_ROWS_PER_SECOND: '1' };
    const cluster = await startLocalCluster({ vnodes: 16, envOfRole: { storage, coordinator: {} } });
    onTestFinished(() => cluster.down());
    const { layout, supervisor } = cluster;
    const url = must(cluster.urls[0], 'a coordinator');
    const env = { CIRCLET_URL: url, CIRCLET_ADMIN: `http://127.0.0.1:${layout.coordinators[0]?.adminPort}` };
    const cli = (...args: string[]) => runCli(args, { env });
    const orders = Array.from(
      { length: 2_000 },
      (_, i) => [`k${i}`, `<order ${i}>`.padEnd(300, '.')] as const,
    );
    await connect({ url }).bucket('orders').setMany(orders, { w: 'all' });

    // The scrub reaches these rows last.
    const values = orders.toSorted(([a], [b]) => positionOf(b) - positionOf(a)).map(([, value]) => value);
    // A node that stayed up would send its latest writes to the others when they return, and so repair the rows.
    await Promise.all(layout.storage.map(({ name }) => supervisor.stop(name)));
    for (const [i, { dataDir }] of layout.storage.slice(0, 2).entries())
      expect(flipBitIn(dataDir, must(values[i], 'a value'))).toBeGreaterThan(0);

    // A node on RocksDB exits at a damaged block, and salvages its store when it starts again.
    const failures: string[] = [];
    await until(
      'a backup is complete',
      async () => {
        const stopped = layout.storage.filter(({ name }) => !supervisor.isRunning(name));
        await Promise.allSettled(stopped.map(({ name }) => supervisor.start(name)));
        await cli('wait', '--for', '20s');
        const { code, stderr } = await cli('backup', '--all');
        failures.push(stderr);
        return code === 0;
      },
      240_000,
    );
    if (engine === 'sqlite')
      expect(failures[0]).toContain('lacks 2 rows that were corrupt (1 on storage-0, 1 on storage-1)');
  },
);
