import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { previousReleaseIn } from '@circlet/cluster/testing/earlier-release.ts';
import { startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { pack } from '@circlet/cluster/testing/released-data/archive.ts';
import { FIXTURES, manifestsIn, NODES } from '@circlet/cluster/testing/released-data/fixtures.ts';
import * as sample from '@circlet/cluster/testing/released-data/sample.ts';
import { untilSucceeds } from '@circlet/cluster/testing/until.ts';
import { atExit } from '@circlet/shared/testing/at-exit.ts';

/** `node tools/scripts/record-data.ts COMMIT` runs a cluster of that release, and saves what it writes as its fixture. */
const fixture = FIXTURES.find(({ commit }) => commit === process.argv[2]);
if (fixture === undefined) throw new Error('name a commit of cluster/testing/released-data/fixtures.ts');
const { commit, setup, isFirst, hasTransfers, proveStore, proveBackup } = fixture;

const PATIENCE_MS = 120_000;
/** Enough clients on the same keys that their transactions form groups. */
const CLIENTS = 6;
const run = promisify(execFile);

const folder = mkdtempSync(join(tmpdir(), 'circlet-record-'));
atExit(() => rmSync(folder, { recursive: true }));
const out = join(folder, 'fixture');
mkdirSync(out);
const root = previousReleaseIn(folder, commit);
if (setup === 'rocksdb') await installItsRocksDb();
const cluster = await startLocalCluster({
  root,
  storage: setup === 'removal' ? 4 : 3,
  env: setup === 'rocksdb' ? { CIRCLET_ENGINE: 'rocksdb' } : {},
});
const { supervisor, layout } = cluster;
const { dataDir } = layout.shape;
const [url = ''] = cluster.urls;

if (setup === 'journal') await fillUntilJournal();
const headers = { 'content-type': 'application/json' };
const { bucket, properties } = sample.SETTINGS;
await sample.send(`${url}/v1/buckets/${bucket}`, {
  method: 'PUT',
  headers,
  body: JSON.stringify(properties),
});
await sample.writeKeys(url, 'kv', sample.ORDINARY);
if (!isFirst) await sample.writeKeys(url, 'atomic', sample.ATOMIC);
const kv = await sample.readKeys(url, 'kv', sample.ORDINARY);
const atomic = await sample.readKeys(url, 'atomic', isFirst ? {} : sample.ATOMIC);
if (!isFirst) await circlet('export', sample.BUCKET, '--file', join(out, 'export.jsonl'));
// A clean stop moves the rows from the WAL into tables.
if (setup === 'rocksdb') await cluster.restart({});

const transfers = { backup: 0, store: 0 };
let acknowledged = 0;
if (setup === 'degraded') await supervisor.stop('storage-2');
if (proveBackup !== undefined)
  await untilSucceeds('the backup has its feature', () => amidTransfers(backUp), PATIENCE_MS);
await Promise.all([
  setup === 'removal' && beginRemoval('storage-3'),
  untilSucceeds('the stores have their feature', () => amidTransfers(copyAsCrashed), PATIENCE_MS),
]);
await cluster.down();
writeFileSync(join(out, 'answers.json'), JSON.stringify({ kv, atomic, transfers } satisfies sample.Recorded));
pack(commit, out);

/** Runs the release's own command. */
async function circlet(...args: readonly string[]): Promise<string> {
  const env = { CIRCLET_URL: url, CIRCLET_ADMIN: adminUrl() };
  return (await run(process.execPath, [join(root, 'cli/bin/circlet.mjs'), ...args], { env })).stdout;
}

function adminUrl(): string {
  return `http://127.0.0.1:${layout.coordinators[0]?.adminPort}`;
}

/** The files' format is partly the library's, so the release must not use this checkout's version. */
async function installItsRocksDb(): Promise<void> {
  const library = '@harperfast/rocksdb-js';
  const version = JSON.parse(readFileSync(join(root, 'storage/package.json'), 'utf8')).dependencies[library];
  const prefix = join(folder, 'library');
  await run('npm', ['install', '--prefix', prefix, '--ignore-scripts', `${library}@${version}`]);
  symlinkSync(join(prefix, 'node_modules/@harperfast'), join(root, 'node_modules/@harperfast'));
}

/** Format 6 has a journal only in a store of 1 MiB, and measures the store at every 256th write. */
async function fillUntilJournal(): Promise<void> {
  for (const key of ['a', 'b', 'c']) await putFiller(key, 400 * 1024);
  // Concurrent writes share commits, which keeps the WAL small.
  for (let i = 0; i < 4; i++)
    await Promise.all(Array.from({ length: 64 }, (_, j) => putFiller(`${i}-${j}`, 0)));
}

async function putFiller(key: string, bytes: number): Promise<void> {
  await sample.send(`${url}/v1/kv/filler/${key}?w=all`, { method: 'PUT', body: Buffer.alloc(bytes) });
}

async function beginRemoval(name: string): Promise<void> {
  await supervisor.kill(name);
  const planAndCommit = async () => {
    const { digest } = JSON.parse(await circlet('cluster', 'plan', 'remove', name, '-o', 'json'));
    await circlet('cluster', 'commit', digest, 'remove', name);
  };
  await untilSucceeds(`${name} counts as dead`, planAndCommit, PATIENCE_MS);
}

/** Does the work while transactions are under way, if the fixture has any. */
async function amidTransfers(work: () => Promise<void> | void): Promise<void> {
  if (!hasTransfers) return await work();
  const done = new AbortController();
  const clients = Array.from({ length: CLIENTS }, async () => {
    while (!done.signal.aborted) await transfer();
  });
  try {
    await transfer();
    await work();
  } finally {
    done.abort();
    await Promise.all(clients);
  }
}

async function transfer(): Promise<void> {
  await sample.transfer(url);
  acknowledged++;
}

async function backUp(): Promise<void> {
  const backups = join(dataDir, 'backups');
  for (const { node, partOf } of manifestsIn(backups))
    rmSync(join(backups, `${node}-${partOf?.name}`), { recursive: true, force: true });
  transfers.backup = acknowledged;
  await circlet('backup', '--all').catch((error: unknown) => {
    // The command reports a degraded backup as a failure.
    if (setup !== 'degraded') throw error;
  });
  proveBackup?.(manifestsIn(backups));
  cpSync(backups, join(out, 'backups'), { recursive: true });
}

/** The files of a frozen process are those that a kill would leave, but it can go on if they lack the feature. */
function copyAsCrashed(): void {
  const [data, scratch] = [join(out, 'data'), join(folder, 'scratch')];
  for (const path of [data, scratch]) rmSync(path, { recursive: true, force: true });
  transfers.store = acknowledged;
  const pids = NODES.filter((node) => supervisor.isRunning(node)).map((node) => cluster.pid(node));
  for (const pid of pids) process.kill(pid, 'SIGSTOP');
  // A reserve only takes up space, with random bytes.
  const options = { recursive: true, filter: (path: string) => !path.endsWith('.reserve') };
  for (const name of ['secrets', ...NODES]) cpSync(join(dataDir, name), join(data, name), options);
  for (const pid of pids) process.kill(pid, 'SIGCONT');
  cpSync(data, scratch, { recursive: true });
  for (const node of NODES) proveStore(join(scratch, node));
}
