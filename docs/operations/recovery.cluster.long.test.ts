import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, globSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '@circlet/cluster/free-ports.ts';
import { circletOutput } from '@circlet/cluster/testing/circlet.ts';
import { clientAt, putValues, textAt } from '@circlet/cluster/testing/client.ts';
import { Load } from '@circlet/cluster/testing/load.ts';
import { startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { until, untilSucceeds } from '@circlet/cluster/testing/until.ts';
import { allowLoggedErrors } from '@circlet/cluster/testing/logged-errors.ts';
import { must } from '@circlet/shared/assert.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it, onTestFinished } from 'vitest';

allowLoggedErrors('store_missing');

const ROOT = join(import.meta.dirname, '../..');
const PAGE = readFileSync(join(import.meta.dirname, 'recovery.md'), 'utf8');
const [, sqlite, rocksdb] = must(
  /^## Deleted files$.*?```sh\n(.*?)```.*?```sh\n(.*?)```/ms.exec(PAGE) ?? undefined,
  'the page has the commands',
);
const NODES = ['storage-0', 'storage-1', 'storage-2'];
const KEYS = 500;

/** Waits for a node's alarm, and runs the page's commands with what it says. */
async function saveData(
  node: string,
  dataDir: string,
  readLog: () => string,
  commands = sqlite,
): Promise<void> {
  const alarmLine = () =>
    readLog()
      .split('\n')
      .find((line) => line.includes('"store_missing"') && line.includes(`"${node}"`));
  await until(`${node} raises the alarm`, async () => alarmLine() !== undefined);
  const { copyFrom } = JSON.parse(alarmLine() ?? '');
  execFileSync('sh', ['-ec', `${commands}`], { env: { ...process.env, DIR: dataDir, COPY_FROM: copyFrom } });
}

async function expectStatusToWarn(url: string): Promise<void> {
  const status = () =>
    spawnSync(process.execPath, [join(ROOT, 'cli/bin/circlet.mjs'), 'status', '--url', url], {
      encoding: 'utf8',
    });
  await expect
    .poll(() => status().stderr, { timeout: 30_000 })
    .toContain(`3 nodes are running on files that were deleted or replaced: ${NODES.join(', ')}.`);
  const { status: code, stdout, stderr } = status();
  expect(code).toBe(6);
  expect(stdout).toContain('Caused by storage-0 (store missing)');
  expect(stderr).not.toMatch(/full|space/);
}

async function expectAllValues(url: string): Promise<void> {
  await untilSucceeds('all nodes take writes', () => clientAt(url).put('up', 'k', 'v', { w: 3 }));
  for (let i = 0; i < KEYS; i++) expect(await textAt(url, 'b', `k${i}`, { r: 3 })).toBe(`value ${i}`);
}

it.each(Object.entries({ sqlite, rocksdb }))(
  '"Deleted files" saves every acknowledged write of a cluster on %s whose data directories were all deleted under load',
  async (engine, commands) => {
    const cluster = await startLocalCluster({
      envOfRole: { storage: { CIRCLET_ENGINE: engine }, coordinator: {} },
    });
    onTestFinished(() => cluster.down());
    const { supervisor, layout } = cluster;
    const [url = ''] = cluster.urls;
    await putValues(url, KEYS);
    // A stop moves these rows from the WAL into the store's other files.
    await Promise.all(NODES.map((name) => supervisor.stop(name).then(() => supervisor.start(name))));
    await expectAllValues(url);
    const load = new Load(cluster.urls);
    await until('the load has begun', async () => load.sent > 100);
    for (const { dataDir } of layout.storage) rmSync(dataDir, { recursive: true, maxRetries: 5 });

    await expect(clientAt(url).put('b', 'late', 'v')).rejects.toMatchObject({ name: 'CircletError' });
    await expectStatusToWarn(url);
    await load.stop();
    const atomicPut = await fetch(`${url}/v1/atomic/b/late`, { method: 'PUT', body: 'v' });
    expect(atomicPut.status).toBe(503);

    await circletOutput(cluster, 'backup', '--all');
    const [backup] = readdirSync(join(layout.shape.dataDir, 'backups')).flatMap(
      (name) => /^storage-0-(.*)/.exec(name)?.[1] ?? [],
    );
    const exported = await circletOutput(
      cluster,
      'export',
      'b',
      '--from-backup',
      join(layout.shape.dataDir, 'backups', `${backup}`),
    );
    expect(exported.match(/"key":"k\d+"/g)).toHaveLength(KEYS);

    for (const { name, dataDir } of layout.storage)
      await saveData(
        name,
        dataDir,
        () => readFileSync(join(layout.shape.dataDir, 'logs', `${name}.log`), 'utf8'),
        commands,
      );
    await Promise.all([
      supervisor.kill('storage-0'),
      supervisor.stop('storage-1'),
      supervisor.stop('storage-2'),
    ]);
    await Promise.all(NODES.map((name) => supervisor.start(name)));
    await expectAllValues(url);
    await load.check();
    await expect
      .poll(() => circletOutput(cluster, 'status').catch(String), { timeout: 30_000 })
      .not.toContain('Command failed');
  },
  180_000,
);

it("RocksDB's commands fail and leave the store in place if a file cannot be copied", () => {
  const [DIR, COPY_FROM] = [temporaryFolder(), temporaryFolder()];
  mkdirSync(join(DIR, 'store.rocksdb'));
  symlinkSync(join(DIR, 'store.rocksdb/000009.sst'), join(COPY_FROM, '3'));
  // An operator's shell has no -e.
  const { status } = spawnSync('sh', ['-c', `${rocksdb}`], { env: { ...process.env, DIR, COPY_FROM } });
  expect(status).toBe(1);
  expect(globSync('old.*/*', { cwd: DIR })).toEqual([]);
});

it('"Deleted files" saves the data of "circlet dev" after its whole directory was deleted', async () => {
  const data = join(temporaryFolder(), 'dev');
  const [port] = await freePorts(1);
  const url = `http://127.0.0.1:${port}`;
  let log = '';
  const start = async () => {
    log = '';
    const dev = spawn(process.execPath, [
      join(ROOT, 'cluster/bin/start.mjs'),
      '--data',
      data,
      '--port',
      `${port}`,
    ]);
    onTestFinished(() => void dev.kill('SIGKILL'));
    for (const stream of [dev.stdout, dev.stderr]) stream.on('data', (text) => (log += text));
    await until('it serves', async () => log.includes('serving at') || dev.exitCode !== null);
    expect(dev.exitCode, log).toBeNull();
    return dev;
  };
  const dev = await start();
  await putValues(url, KEYS);
  rmSync(data, { recursive: true });

  await expect(clientAt(url).put('b', 'late', 'v')).rejects.toMatchObject({ name: 'CircletError' });
  await expectStatusToWarn(url);
  for (const name of NODES) await saveData(name, join(data, name), () => log);
  dev.kill();
  await once(dev, 'exit');
  await start();
  await expectAllValues(url);
  expect(log).not.toContain('"level":"error"');
}, 180_000);
