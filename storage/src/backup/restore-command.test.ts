import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { identityOf } from '@circlet/shared/io/identity.ts';
import { newSecrets, readSecrets } from '@circlet/shared/io/secrets.ts';
import { RELEASE } from '@circlet/shared/testing/releases.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import {
  MERGE_FOREIGN,
  ONLY_TO_REJOIN,
  originOf,
  RESTORED_REPLICAS,
  UNATTENDED,
} from '../core/backup/restored-store.ts';
import { SqliteStore } from '../sqlite/sqlite-store.ts';
import { STORE_FILE } from '../sqlite/store-file.ts';
import { clusterMarkOf, MANIFEST_FILE } from './manifest.ts';
import { restore } from './restore-command.ts';

const root = temporaryFolder();
const secrets = join(root, 'secrets');
writeFileSync(secrets, newSecrets());
const clusterMark = clusterMarkOf(identityOf('circlet', readSecrets(secrets).clusterKey, 'storage', 'a'));
const NAME = '2026-12-17T060000Z';
const partOf = { id: '1', name: NAME, generation: '01', nodes: ['a', 'b'], replicas: 1 };

let runs = 0;
let backups: string;
beforeEach(() => {
  backups = join(root, `backups-${++runs}`);
});

/** Copies the backup that a release wrote. That of format 5 has one key, and that of format 6 has this one and four more. */
function place(commit: string, folder: string, fields = {}): string {
  const path = join(backups, folder);
  cpSync(join(import.meta.dirname, '../../testing/backups', commit), path, { recursive: true });
  const file = join(path, MANIFEST_FILE);
  const manifest = JSON.parse(readFileSync(file, 'utf8'));
  writeFileSync(file, JSON.stringify({ ...manifest, clusterMark, node: folder[0], ...fields }));
  return path;
}

async function run(name: string, ...args: string[]) {
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const warn = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const dataDir = join(root, `data-${++runs}`);
  const [said, warned] = await restore([
    ...args,
    '--name',
    name,
    // An option of the node that a restore has no use for.
    '--insecure-dev',
    '--secrets-file',
    secrets,
    '--data-dir',
    dataDir,
  ])
    .then(() => [write, warn].map(({ mock }) => mock.calls.join('')))
    .finally(() => vi.restoreAllMocks());
  const path = join(dataDir, STORE_FILE);
  const store = existsSync(path) ? new SqliteStore({ path, cacheKiB: 1024 }) : undefined;
  onTestFinished(() => store?.close());
  return { said, warned, store, keys: store?.count('rows') };
}

it.each([
  [RELEASE.format5, 1],
  [RELEASE.format6, 5],
])('a backup of release %s restores its %i keys', async (commit, keys) => {
  expect(await run('a', place(commit, `a-${NAME}`))).toMatchObject({ keys });
});

it('a restore of the newest backup points to one of an earlier disk that has more keys', async () => {
  const larger = place(RELEASE.format6, 'a-2026-12-16T060000Z', { founding: '01' });
  place(RELEASE.format5, `a-${NAME}`, { founding: '01' });
  expect(await run('a', backups)).toMatchObject({
    keys: 1,
    said: expect.stringContaining(`${larger} is from an earlier disk and has 5 keys`),
  });
});

it('a backup that lacks corrupt rows is restored, and the command fails with their number', async () => {
  const path = place(RELEASE.format6, `a-${NAME}`, { damaged: 2 });
  await expect(run('a', path)).rejects.toThrow(
    'the backup lacks 2 rows that were corrupt on a. The rest is restored',
  );
  expect(existsSync(join(root, `data-${runs}`, STORE_FILE))).toBe(true);
});

it('with --if-any, a backup that lacks corrupt rows lets its node rejoin a cluster, but not create one', async () => {
  place(RELEASE.format6, `a-${NAME}`, { damaged: 1 });
  const { warned, store } = await run('a', backups, '--if-any');
  expect(warned).toContain('the backup lacks 1 row that was corrupt on a.');
  expect(store?.readMeta(ONLY_TO_REJOIN)).toBeDefined();
});

it('the other parts of a complete cluster backup make up for the corrupt rows of one', async () => {
  const ofTwo = { ...partOf, replicas: 2 };
  place(RELEASE.format6, `a-${NAME}`, { partOf: ofTwo, damaged: 1 });
  place(RELEASE.format6, `b-${NAME}`, { partOf: ofTwo });
  const { warned } = await run('a', join(backups, NAME), '--initial-members', 'a,b');
  expect(warned).toContain('lacks 1 row that was corrupt on a. Its other parts have every write');
  const { store } = await run('a', backups, '--if-any', '--initial-members', 'a,b');
  expect(store?.readMeta(ONLY_TO_REJOIN)).toBeUndefined();
});

it('a restore counts as unattended only if --if-any takes the backup of one node', async () => {
  place(RELEASE.format6, `a-${NAME}`, { partOf });
  place(RELEASE.format6, `b-${NAME}`, { partOf });
  const isUnattended = async (...args: string[]) =>
    (await run('a', ...args, '--initial-members', 'a,b')).store?.readMeta(UNATTENDED)?.[0] === 1;
  expect(await isUnattended(backups, '--if-any')).toBe(true);
  expect(await isUnattended(backups)).toBe(false);
  expect(await isUnattended(join(backups, NAME), '--if-any')).toBe(false);
});

it('with --if-any, a node that has no backup or has left the cluster stays empty', async () => {
  place(RELEASE.format6, `a-${NAME}`);
  writeFileSync(join(backups, 'a.has-left'), '');
  for (const name of ['a', 'b']) expect((await run(name, `${backups}/`, '--if-any')).store).toBeUndefined();
  await expect(run('b', backups)).rejects.toThrow('has no complete backup of b');
});

it.each([
  ['a', true],
  ['a=z1,b', false],
])(
  'with the founders %s, the own part of a backup of a and b is only to rejoin: %s',
  async (founders, is) => {
    place(RELEASE.format6, `a-${NAME}`, { partOf });
    const { store } = await run('a', backups, '--initial-members', founders, '--replicas', '1');
    expect(store?.readMeta(ONLY_TO_REJOIN) !== undefined).toBe(is);
  },
);

it('the founders divide the keys of a cluster backup among them, and other nodes stay empty', async () => {
  for (const node of ['a', 'b']) place(RELEASE.format6, `${node}-${NAME}`, { partOf });
  const args = [join(backups, NAME), '--initial-members', 'x,y,z', '--replicas', '2'];
  const shares = [];
  for (const name of ['x', 'y', 'z']) shares.push((await run(name, ...args)).keys ?? 0);
  expect(shares.reduce((sum, keys) => sum + keys)).toBe(2 * 5);
  expect((await run('w', ...args, '--if-any')).store).toBeUndefined();
  await expect(run('w', ...args)).rejects.toThrow('w is not among the --initial-members');
});

it.each([
  [NAME, 'a,b,c', 1, /^$/, false],
  [NAME, 'a,b,c', 2, /made with N=1, and --replicas is 2. A cluster .* has all its keys, and N=2/, false],
  [`a-${NAME}`, 'a,b,c', 1, /^$/, false],
  [`a-${NAME}`, 'a,b,c', 2, /made with N=1, and --replicas is 2. The node can rejoin/, true],
  [`a-${NAME}`, 'a,b', 2, /has all its keys, and N=2/, false],
  [`a-${NAME}`, 'b', 2, /^$/, false],
])(
  'restoring %s, made with N=1, for the founders %s and N=%i warns with %s, and is only to rejoin: %s',
  async (backup, founders, replicas, warning, isOnlyToRejoin) => {
    for (const node of ['a', 'b']) place(RELEASE.format6, `${node}-${NAME}`, { partOf });
    const args = ['--initial-members', founders, '--replicas', `${replicas}`];
    const { warned, store } = await run('a', join(backups, backup), ...args);
    expect(warned).toMatch(warning);
    expect(store?.readMeta(ONLY_TO_REJOIN) !== undefined).toBe(isOnlyToRejoin);
  },
);

it('backups of single nodes restore a cluster together, unless their rows show different generations', async () => {
  const paths = [place(RELEASE.format5, `a-${NAME}`), place(RELEASE.format6, `b-${NAME}`)];
  await expect(run('x', ...paths, '--initial-members', 'x')).rejects.toThrow('is from another incarnation');
  const { keys, store } = await run('x', ...paths, '--initial-members', 'x', '--merge-foreign');
  expect(keys).toBe(5);
  expect(store?.readMeta(MERGE_FOREIGN)?.[0]).toBe(1);
  await expect(run('x', ...paths, '--merge-foreign', '--if-any')).rejects.toThrow('exclude each other');
  paths[0] = place(RELEASE.format6, `c-${NAME}`);
  expect(await run('x', ...paths, '--initial-members', 'x')).toMatchObject({ keys: 5 });
  await expect(run('x', ...paths, backups, '--initial-members', 'x')).rejects.toThrow(
    `${backups} is not a backup`,
  );
});

it('with --if-any, a backup that a node made alone is only to rejoin if a node beyond the founders has backups', async () => {
  for (const node of ['a', 'b']) place(RELEASE.format6, `${node}-${NAME}`);
  const isOnlyToRejoin = async () =>
    (await run('a', backups, '--if-any', '--initial-members', 'a')).store?.readMeta(ONLY_TO_REJOIN) !==
    undefined;
  expect(await isOnlyToRejoin()).toBe(true);
  writeFileSync(join(backups, 'b.has-left'), '');
  expect(await isOnlyToRejoin()).toBe(false);
});

it("a restored cluster is founded again from a named backup, or from the newest once its predecessor's are deleted", async () => {
  const predecessors = place(RELEASE.format6, 'a-2026-12-16T060000Z', { founding: '01' });
  const own = place(RELEASE.format6, `a-${NAME}`, { founding: '02' });
  const restored = async (path: string) => {
    const { store, said } = await run('a', path, '--initial-members', 'a');
    return { said, mayFound: store?.readMeta(ONLY_TO_REJOIN) === undefined };
  };
  expect(await restored(backups)).toEqual({ said: expect.stringContaining('creates none'), mayFound: false });
  expect(await restored(own)).toMatchObject({ mayFound: true });
  rmSync(predecessors, { recursive: true });
  expect(await restored(backups)).toMatchObject({ mayFound: true });
});

it('with --if-any, backups and settings from before a cluster was restored leave a new disk empty', async () => {
  const later = '2026-12-25T060000Z';
  place(RELEASE.format6, `b-${NAME}`, { partOf });
  place(RELEASE.format6, `a-${later}`, { partOf: { ...partOf, id: '2', name: later, nodes: ['a'] } });
  const args = ['--if-any', '--initial-members', 'a'];
  expect((await run('b', backups, ...args)).said).toContain(`${later} is newer than every backup of b`);
  expect((await run('a', join(backups, NAME), ...args)).said).toMatch(/is incomplete.*stays as it is/);
  await expect(run('a', join(backups, '2026-12-26T060000Z'), ...args)).rejects.toThrow(
    'has no cluster backup named',
  );
});

it('a restore takes N from the backup unless --replicas is given, and remembers the generation of its rows', async () => {
  for (const node of ['a', 'b']) place(RELEASE.format6, `${node}-${NAME}`, { partOf });
  const args = [join(backups, NAME), '--initial-members', 'a,b,c'];
  const [taken, told] = [await run('a', ...args), await run('a', ...args, '--replicas', '3')];
  expect([taken, told].map(({ store }) => store?.readMeta(RESTORED_REPLICAS)?.[0])).toEqual([1, 3]);
  expect(taken.warned).toBe('');
  expect(told.keys).toBe(5);
  expect(taken.keys).toBeLessThan(5);
  const [share, own] = [taken, await run('a', backups)].map(({ store }) => store && originOf(store));
  expect(share).toEqual({ generation: own?.generation, epoch: 0 });
});

it('a backup with other secrets is restored only by its name and with --new-secrets', async () => {
  const path = place(RELEASE.format6, `a-${NAME}`, { clusterMark: 'ff' });
  for (const args of [[path], [backups, '--new-secrets']])
    await expect(run('a', ...args)).rejects.toThrow(/another cluster .* give both --new-secrets/);
  expect((await run('a', backups, '--if-any', '--new-secrets')).store).toBeUndefined();
  expect(await run('a', path, '--new-secrets')).toMatchObject({ keys: 5 });
});

it('if the newest backup is unreadable, only an unattended restore takes an older one, and only to rejoin', async () => {
  place(RELEASE.format6, 'a-2026-12-16T060000Z');
  place(RELEASE.format6, `a-${NAME}`, { format: 99 });
  await expect(run('a', backups)).rejects.toThrow('restore it with the version that made it');
  const { keys, store } = await run('a', backups, '--if-any', '--initial-members', 'a');
  expect(keys).toBe(5);
  expect(store?.readMeta(ONLY_TO_REJOIN)?.[0]).toBe(1);
});

it('an unattended restore finds in the node’s own location that a backup from elsewhere was restored before', async () => {
  const later = '2026-12-25T060000Z';
  place(RELEASE.format6, `a-${NAME}`, { partOf: { ...partOf, nodes: ['a'] } });
  const args = [
    join(backups, NAME),
    '--if-any',
    '--initial-members',
    'a',
    '--backup-dir',
    (backups += '-own'),
  ];
  place(RELEASE.format6, `a-${later}`);
  expect(await run('a', ...args)).toMatchObject({
    store: undefined,
    said: expect.stringContaining(`CIRCLET_DESPITE_BACKUP=${later}`),
  });
  expect(await run('a', ...args, '--despite-backup', later)).toMatchObject({ keys: 5 });
});

it("another incarnation's empty first backup neither stops a named restore nor makes the newest a guess", async () => {
  const args = ['--if-any', '--initial-members', 'a'];
  place(RELEASE.format6, 'a-2026-12-16T060000Z', { founding: '02', rows: 0 });
  place(RELEASE.format6, `a-${NAME}`, { partOf: { ...partOf, nodes: ['a'] } });
  const { store, keys } = await run('a', backups, ...args);
  expect([keys, store?.readMeta(ONLY_TO_REJOIN)]).toEqual([5, undefined]);
  place(RELEASE.format6, 'a-2026-12-25T060000Z', { founding: '03', rows: 0 });
  expect(await run('a', join(backups, NAME), ...args)).toMatchObject({ keys: 5 });
});

/** Places the parts of a, b and c, with N=3. Only a has served a transaction. */
function placeCuts(cuts: readonly (string | undefined)[], ofFirst: object = { hasTransactions: true }): void {
  const nodes = ['a', 'b', 'c'];
  const group = { ...partOf, nodes, absent: nodes.slice(cuts.length), replicas: 3 };
  for (const [i, cut] of cuts.entries())
    place(RELEASE.format6, `${nodes[i]}-${NAME}`, {
      replicas: 3,
      partOf: { ...group, cut },
      ...(i === 0 && ofFirst),
    });
}

// @rule 56
it('a torn backup is restored only with --allow-torn, and none is torn without transactions', async () => {
  for (const cuts of [
    ['whole', 'gaps'],
    ['whole', 'gaps', 'gaps'],
    ['whole', 'whole', undefined],
  ]) {
    const args = [join(backups, NAME), '--initial-members', 'x'];
    placeCuts(cuts);
    await expect(run('x', ...args)).rejects.toThrow('is torn, so it may hold half a transaction');
    expect(await run('x', ...args, '--allow-torn')).toMatchObject({
      keys: 5,
      said: expect.stringContaining('half applied'),
    });
    placeCuts(cuts, {});
    expect(await run('x', ...args)).toMatchObject({ keys: 5 });
  }
});

it('a cut is restored, but neither some of its parts nor a later backup with it', async () => {
  placeCuts(['whole', 'whole', 'gaps']);
  const later = place(RELEASE.format6, 'a-2026-12-18T060000Z', { founding: '01' });
  const [cut, a, b] = [join(backups, NAME), join(backups, `a-${NAME}`), join(backups, `b-${NAME}`)];
  expect(await run('x', cut, '--initial-members', 'x')).toMatchObject({ keys: 5 });
  for (const paths of [
    [cut, later],
    [a, b],
    [a, b, b],
  ])
    await expect(run('x', ...paths, '--initial-members', 'x')).rejects.toThrow('not of one moment');
});

it('after transactions, own backups found a cluster only if they are one cut and every node has every key', async () => {
  const mayFound = async (...args: string[]) => {
    const { store } = await run('a', ...args, '--initial-members', 'a,b,c');
    return store?.readMeta(ONLY_TO_REJOIN) === undefined;
  };
  placeCuts(['whole', 'whole', 'whole'], { hasTransactions: true, replicas: 2 });
  expect(await mayFound(backups)).toBe(false);
  placeCuts(['whole', 'whole', 'whole']);
  expect(await mayFound(backups)).toBe(true);
  expect(await mayFound(join(backups, `a-${NAME}`))).toBe(false);
  place(RELEASE.format6, 'b-2026-12-18T060000Z', { founding: '01' });
  expect(await mayFound(backups)).toBe(false);
  expect(await mayFound(backups, '--allow-torn')).toBe(true);
});
