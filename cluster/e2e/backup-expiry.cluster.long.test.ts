import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@circlet/client/index.ts';
import { LOCK_QUEUE_PREFIX } from '@circlet/client/names.ts';
import { must } from '@circlet/shared/assert.ts';
import { expect, it, onTestFinished } from 'vitest';
import { callCli } from '../../cli/testing/in-process.ts';
import { findNatsServer } from '../src/nats-server.ts';
import { Supervisor } from '../src/supervisor.ts';
import { startLocalCluster } from '../testing/local-cluster.ts';
import { until } from '../testing/until.ts';

const BRIEF = { contentType: 'text/plain', ttlSeconds: 12 };

it('values that expire after a backup stay expired in an export, an import and a restore, unless asked for', {
  timeout: 180_000,
}, async () => {
  const cluster = await startLocalCluster({ storage: 3 });
  onTestFinished(() => cluster.down());
  const { layout } = cluster;
  const url = must(cluster.urls[0], 'a coordinator');
  const env = { CIRCLET_URL: url, CIRCLET_ADMIN: `http://127.0.0.1:${layout.coordinators[0]?.adminPort}` };
  async function cli(args: readonly string[], stdin = '') {
    const { code, stdout, stderr } = await callCli(args, { env, stdin });
    expect(code, stderr).toBe(0);
    const text = stdout.toString();
    return { text, stderr, instants: text.replaceAll(/"ttlSeconds":\d+,/g, '') };
  }
  const live = async () => (await cli(['export', '--all'])).instants;

  await cli(['wait', '--members', '3']);
  const { raw } = connect({ url });
  await raw.put('b', `${LOCK_QUEUE_PREFIX}job`, 'queue', { atomic: true });
  for (const atomic of [false, true]) await raw.put('b', 'long', 'lasting', { atomic, ttlSeconds: 900 });
  await raw.put('b', 'long', 'brief', BRIEF);
  for (const atomic of [false, true]) await raw.put('b', 'short', 'brief', { atomic, ...BRIEF });
  const before = await live();
  const { backups } = JSON.parse((await cli(['backup', '--all', '-o', 'json'])).text);
  const backup = join(layout.shape.dataDir, 'backups', backups[0].name);
  await until('the values expire', async () => !(await live()).includes('brief'), 60_000);
  const after = await live();

  expect(await cli(['export', '--all', '--from-backup', backup])).toMatchObject({
    instants: after,
    stderr: expect.stringContaining('left out 3 values that have expired since the backup'),
  });
  const saved = await cli(['export', '--all', '--from-backup', backup, '--as-of-backup']);
  expect(saved.instants).toBe(before);

  await cluster.supervisor.down();
  for (const { dataDir } of layout.storage) rmSync(dataDir, { recursive: true });
  const restored = new Supervisor(layout, must(findNatsServer(), 'nats-server'));
  onTestFinished(() => restored.down());
  await Promise.all(layout.storage.map(({ name }) => restored.restore(name, backup)));
  await restored.up();
  await cli(['wait', '--members', '3']);
  expect(await live()).toBe(after);

  await cli(['import', '--all', '-', '--replace'], saved.text);
  expect(await live()).not.toContain('brief');
  await cli(['import', '--all', '-', '--replace', '--restart-ttls'], saved.text);
  expect((await live()).match(/brief/g)).toHaveLength(3);
});
