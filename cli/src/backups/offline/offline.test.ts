import { cpSync, readFileSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { restoredDiskId } from '@circlet/shared/ring/founding.ts';
import { RELEASE } from '@circlet/shared/testing/releases.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, test } from 'vitest';
import { callCli } from '../../../testing/in-process.ts';
import { EXIT } from '../../output/exit-codes.ts';

/** Each was written by the release of that commit. */
const released = (commit: string) => join(import.meta.dirname, '../../../../storage/testing/backups', commit);
const folder = temporaryFolder();
const TIME = '2026-12-17T060000Z';

function withCorruptRows(location: string, node: string, damaged: number, partOf?: object): string {
  const copy = join(folder, location, `${node}-${TIME}`);
  cpSync(released(RELEASE.format6), copy, { recursive: true });
  const file = join(copy, 'backup.json');
  writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), node, damaged, partOf }));
  return copy;
}

test.each([RELEASE.format5, RELEASE.format6])(
  'export reads the siblings of a key from a backup of release %s',
  async (commit) => {
    const { code, stdout, stderr } = await callCli(['export', 'carts', '--from-backup', released(commit)]);
    expect(code).toBe(0);
    expect(stderr).toContain('a backup of storage-0 alone');
    const siblings = ['one', 'three', 'two'].map((value) => ({ value }));
    expect(JSON.parse(stdout.toString())).toMatchObject({ key: 'siblings', siblings });
  },
);

test('export reads the atomic keys with a prefix from a backup', async () => {
  const { stdout } = await callCli([
    'export',
    'shop',
    '--prefix',
    'co',
    '--from-backup',
    released(RELEASE.format6),
  ]);
  expect(stdout.toString()).toBe(
    '{"atomicKey":"counter","revision":"1099511627782","contentType":"application/json","value":7}\n',
  );
});

test('export --all reads every bucket of a backup', async () => {
  const { code, stdout } = await callCli(['export', '--all', '--from-backup', released(RELEASE.format6)]);
  const lines = stdout.toString().trim().split('\n');
  expect(code).toBe(0);
  expect(lines.map((line) => JSON.parse(line) as unknown)).toMatchObject([
    { bucket: 'carts', key: 'siblings' },
    ...['counter', 'name', 'post'].map((atomicKey) => ({ bucket: 'shop', atomicKey })),
  ]);
});

test('verify and export refuse a truncated backup by its name, and export writes none of its keys', async () => {
  const copy = join(folder, 'storage-0-2026-12-17T060000Z');
  cpSync(released(RELEASE.format6), copy, { recursive: true });
  expect((await callCli(['backup', 'verify', copy])).stdout.toString()).toBe(
    `${copy} is intact: a backup of storage-0 alone, with 5 rows in 1.2 KiB\n`,
  );
  const { stderr } = await callCli(['backup', 'verify', folder]);
  expect(stderr).toBe(`circlet: ${folder} is not a backup. Name one in it, such as ${copy}.\n`);
  truncateSync(join(copy, 'rows'), 1_221);
  for (const args of [
    ['backup', 'verify'],
    ['export', 'carts', '--from-backup'],
  ]) {
    const result = await callCli([...args, copy]);
    expect(result.code).toEqual(EXIT.failure);
    expect(result.stdout.toString()).toBe(args[0] === 'export' ? '{"key":' : '');
    expect(result.stderr).toContain(`${copy} is damaged (its length differs from the manifest)`);
  }
});

test('verify and the listing count the corrupt rows that a backup lacks', async () => {
  const copy = withCorruptRows('alone', 'a', 2);
  const verified = await callCli(['backup', 'verify', copy]);
  expect(verified).toMatchObject({
    code: EXIT.failure,
    stderr: 'circlet: the backup lacks 2 rows that were corrupt on a.\n',
  });
  expect(verified.stdout.toString()).toContain(`${copy} is incomplete`);
  const listed = await callCli(['backup', '--from', join(folder, 'alone')]);
  expect(listed.stdout.toString()).toMatch(/CORRUPT ROWS LEFT OUT\n.* 2\n$/);
});

test('export writes the keys of a backup that lacks corrupt rows, and fails with their number', async () => {
  const copy = withCorruptRows('exported', 'a', 2);
  const { code, stdout, stderr } = await callCli(['export', 'carts', '--from-backup', copy]);
  expect(code).toBe(EXIT.failure);
  expect(stderr).toContain('the backup lacks 2 rows that were corrupt on a.');
  expect(stdout.toString()).toContain('"key":"siblings"');
});

test.each([
  [0, EXIT.ok, /lacks 2 rows that were corrupt on a\. Its other parts have every write/],
  [1, EXIT.failure, /is incomplete, because the backup lacks 3 rows that were corrupt \(2 on a, 1 on b\);/],
])(
  'verify and export judge a cluster backup that lacks corrupt rows of a, and %i of b',
  async (ofB, code, stderr) => {
    const partOf = { id: '1', name: TIME, generation: '01', nodes: ['a', 'b', 'c'], replicas: 3 };
    for (const [node, rows] of Object.entries({ a: 2, b: ofB, c: 0 }))
      withCorruptRows(`parts-${ofB}`, node, rows, partOf);
    const verified = await callCli(['backup', 'verify', join(folder, `parts-${ofB}`, TIME)]);
    expect(verified).toMatchObject({ code, stderr: expect.stringMatching(stderr) });
    expect(verified.stdout.toString()).not.toContain('intact');
    const exported = await callCli(['export', 'carts', '--from-backup', join(folder, `parts-${ofB}`, TIME)]);
    expect(exported).toMatchObject({ code, stderr: expect.stringMatching(stderr) });
  },
);

test('backup --from tells foundings apart, lists backups of single nodes, and warns of an unreadable one', async () => {
  const location = join(folder, 'shared');
  for (const [i, commit] of [RELEASE.format5, RELEASE.format6, RELEASE.format6].entries())
    cpSync(released(commit), join(location, `storage-0-2026-12-1${i}T060000Z`), { recursive: true });
  truncateSync(join(location, 'storage-0-2026-12-12T060000Z/backup.json'), 10);
  const { code, stdout, stderr } = await callCli(['backup', '--from', location]);
  expect(stdout.toString()).toMatch(
    /^BACKUP OF ONE NODE .* INCARNATION\n(storage-0-\S+ .* circlet +[\da-f]{8}\n){2}$/,
  );
  expect(code).toBe(0);
  expect(stderr).toMatch(/left out: .*12T060000Z.*2 incarnations/s);
});

test("backup --from shows what a drill was restored from, and takes no node that rejoined for a drill's", async () => {
  const location = join(folder, 'drills');
  const manifests = [
    { founding: 'aaaa1111', epoch: 7 },
    { founding: 'bbbb2222', epoch: 50_000, disk: restoredDiskId(50_000, 'aaaa00000000') },
    // The drill has replaced this disk, and production has taken a node back that was restored from the drill.
    { founding: 'bbbb2222', epoch: 50_002 },
    { founding: 'aaaa1111', epoch: 9, disk: restoredDiskId(50_100, 'bbbb00000000') },
    { founding: 'cccc3333', epoch: 60_000, disk: restoredDiskId(60_000, 'dddd00000000') },
  ];
  for (const [i, fields] of manifests.entries()) {
    const copy = join(location, `storage-0-2026-12-1${i}T060000Z`);
    cpSync(released(RELEASE.format6), copy, { recursive: true });
    const file = join(copy, 'backup.json');
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), ...fields }));
  }
  const { stdout, stderr } = await callCli(['backup', '--from', location]);
  const lastColumn = stdout
    .toString()
    .trim()
    .split('\n')
    .map((line) => line.split(/ {2,}/).at(-1));
  expect(lastColumn).toEqual(['RESTORED FROM', '-', 'aaaa1111', 'aaaa1111', '-', 'unknown']);
  expect(stderr).toContain("is a drill's, unless");
});

test('backup --from names a path that it cannot read, and the cause in words', async () => {
  const errorAt = async (path: string) => (await callCli(['backup', '--from', path])).stderr;
  const belowFile = join(import.meta.filename, 'backups');
  expect(await errorAt(belowFile)).toContain(`${belowFile}: part of the path is not a directory.`);
  const backup = temporaryFolder();
  const manifest = join(backup, 'backup.json');
  symlinkSync(manifest, manifest);
  expect(await errorAt(backup)).toContain(`${manifest}: too many levels of symbolic links.`);
});
