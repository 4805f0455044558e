import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@circlet/client/index.ts';
import { must } from '@circlet/shared/assert.ts';
import { startS3Server, WEED } from '@circlet/storage/testing/s3-server.ts';
import { expect, it, onTestFinished } from 'vitest';
import { runCli } from '../../cli/testing/cli.ts';
import { planLayout } from '../src/layout.ts';
import { findNatsServer } from '../src/nats-server.ts';
import { Supervisor } from '../src/supervisor.ts';
import { putValues } from '../testing/client.ts';
import { startLocalCluster } from '../testing/local-cluster.ts';
import { until, untilSucceeds } from '../testing/until.ts';
import { allowLoggedErrors } from '../testing/logged-errors.ts';

allowLoggedErrors('founding_refused');

const KEYS = 500;
const withoutTtls = (text: string) => text.replaceAll(/"ttlSeconds":\d+/g, 'TTL');

it.for(['a directory', 'S3'])(
  'a cluster backup in %s undoes a mistaken delete, and restores four lost nodes onto five',
  { timeout: 180_000 },
  async (place, { skip }) => {
    skip(place === 'S3' && WEED === undefined, 'SeaweedFS is not installed');
    const s3 = place === 'S3' ? await startS3Server() : undefined;
    onTestFinished(() => s3?.stop());
    const cluster = await startLocalCluster({
      storage: 4,
      envOfRole: { storage: s3 ? { ...s3.env, CIRCLET_BACKUP_URL: `${s3.url}/shop` } : {}, coordinator: {} },
    });
    onTestFinished(() => cluster.down());
    const { shape } = cluster.layout;
    const location = s3 ? `${s3.url}/shop` : join(shape.dataDir, 'backups');
    const url = must(cluster.urls[0], 'a coordinator');
    let { layout } = cluster;
    async function cli(args: readonly string[], stdin = ''): Promise<string> {
      const env = {
        ...s3?.env,
        CIRCLET_URL: url,
        CIRCLET_ADMIN: `http://127.0.0.1:${layout.coordinators[0]?.adminPort}`,
      };
      const { code, stdout, stderr } = await runCli(args, { env, stdin });
      expect(code, stderr).toBe(0);
      return withoutTtls(stdout.toString());
    }

    const circlet = connect({ url });
    await cli(['wait', '--members', '4']);
    await putValues(url, KEYS);
    await circlet.raw.put('b', 'k1', 'a sibling', { meta: { from: 'Zürich' } });
    await circlet.raw.delete('b', 'k2');
    await circlet.atomic('b').increment('count', 7);
    await cli(['buckets', 'set', 'last', 'reconcile=lww']);
    for (const value of ['first', 'second'])
      await untilSucceeds('the bucket is lww', () =>
        circlet.raw.put('last', 'k', value, { idempotencyKey: value, ttlSeconds: 900 }),
      );
    const live = await cli(['export', 'b']);
    expect(live.split('\n')).toHaveLength(KEYS + 1);

    const locks = circlet.atomic('locks');
    const former = await locks.lock('leader', { ttlSeconds: 900 });
    const made = JSON.parse(await cli(['backup', '--all', '-o', 'json']));
    await former.release();
    expect(made.backups).toMatchObject([{ complete: true, nodes: 4 }]);
    const ages = async () => JSON.parse(await cli(['status', '-o', 'json'])).cluster.backups;
    await expect.poll(ages, { timeout: 30_000 }).toMatchObject({ lastCompleteAt: expect.any(String) });
    const backup = `${location}/${made.backups[0].name}`;
    expect(await cli(['backup'])).toContain(await cli(['backup', '--from', location]));
    expect(await cli(['backup', 'verify', backup])).toContain('is intact: a complete backup of 4 nodes');
    expect(await cli(['export', 'last', '--from-backup', backup])).toBe(await cli(['export', 'last']));

    await cli(['delete', 'b', '--all', '--yes']);
    await cli(['delete', 'b', '--all', '--yes', '--atomic']);
    expect(await cli(['export', 'b'])).toBe('');
    const saved = await cli(['export', 'b', '--from-backup', backup]);
    expect(saved).toBe(live);
    await cli(['import', 'b', '-', '--replace'], saved);
    expect(await cli(['export', 'b', '--no-atomic'])).toBe(live.replace(/.*atomicKey.*\n/, ''));

    // The last token is from after the backup, and from a later epoch.
    await cluster.supervisor.drain('storage-3');
    const tokenOf = (key: string) => locks.withLock(key, ({ token }) => token);
    const lastToken = await tokenOf('job');
    await cluster.supervisor.down();
    for (const { dataDir } of layout.storage) rmSync(dataDir, { recursive: true });

    layout = await planLayout({ ...shape, storage: 5, vnodes: 64 });
    const start = () => {
      const supervisor = new Supervisor(layout, must(findNatsServer(), 'nats-server'));
      onTestFinished(() => supervisor.down());
      return supervisor;
    };
    const empty = start();
    const neverUp = empty.up().then(
      () => 'up',
      () => 'stopped',
    );
    const log = () => readFileSync(join(shape.dataDir, 'logs/storage-4.log'), 'utf8');
    await until('the empty founders raise an alarm', async () => log().includes('founding_refused'), 60_000);
    await empty.down();
    expect(await neverUp).toBe('stopped');

    const restored = start();
    await Promise.all(layout.storage.map(({ name }) => restored.restore(name, backup)));
    await restored.up();
    await cli(['wait', '--members', '5']);
    expect(await cli(['export', 'b', '--r', 'all'])).toBe(live);
    expect(await tokenOf('job')).toBeGreaterThan(lastToken);
    // A lease that is still running returns with the backup, until its key is deleted.
    expect(await locks.holder('leader')).toMatchObject({ token: former.token });
    await cli(['delete', '--atomic', 'locks', 'leader']);
    expect(await tokenOf('leader')).toBeGreaterThan(lastToken);
    const { backups } = JSON.parse(await cli(['backup', '--all', '-o', 'json']));
    expect(backups).toMatchObject([{ nodes: 5 }]);
  },
);

it('backups that are made during transfers between two buckets have balances that sum to 0', {
  timeout: 180_000,
}, async () => {
  const cluster = await startLocalCluster({ storage: 4 });
  onTestFinished(() => cluster.down());
  const url = must(cluster.urls[0], 'a coordinator');
  const env = {
    CIRCLET_URL: url,
    CIRCLET_ADMIN: `http://127.0.0.1:${cluster.layout.coordinators[0]?.adminPort}`,
  };
  async function cli(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await runCli(args, { env });
    expect(code, stderr).toBe(0);
    return stdout.toString().trim();
  }
  await cli('wait', '--members', '4');
  // These rows make each copy take several turns.
  await putValues(url, 2_000);
  const circlet = connect({ url });
  const [debits, credits] = [circlet.atomic<number>('debits'), circlet.atomic<number>('credits')];
  const done = new AbortController();
  async function transfer(client: number): Promise<void> {
    for (let amount = 1; !done.signal.aborted; amount++) {
      const key = `${client}-${amount % 5}`;
      await circlet.transaction().set(debits, key, -amount).set(credits, key, amount).commit();
    }
  }
  async function backUp(): Promise<string> {
    return JSON.parse(await cli('backup', '--all', '-o', 'json')).backups[0].name;
  }
  const twice = async () => [await backUp(), await backUp()];
  const [names] = await Promise.all([
    twice().finally(() => done.abort()),
    ...Array.from({ length: 8 }, (_, i) => transfer(i)),
  ]);
  for (const name of names) {
    const sumOf = async (bucket: string) => {
      const lines = await cli(
        'export',
        bucket,
        '--from-backup',
        join(cluster.layout.shape.dataDir, 'backups', name),
      );
      return lines.split('\n').reduce((sum, line) => sum + Number(JSON.parse(line).value), 0);
    };
    const credited = await sumOf('credits');
    expect(credited).toBeGreaterThan(0);
    expect(await sumOf('debits')).toBe(-credited);
  }
});
