import type { Backup } from '@circlet/shared/api/backups.ts';
import { type Fault, respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { describe, expect, test } from 'vitest';
import { type CliResult, jsonOf } from '../../testing/cli.ts';
import { proxy, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';
import { EXIT } from '../output/exit-codes.ts';

// An in-memory cluster has no backup directory, so the proxy supplies the states of running backups.
await useCluster('adminUrl');

const [EARLIER, NOW] = ['2026-12-16T06:00:00.000Z', '2026-12-17T06:00:00.000Z'];

function node(name: string, fields: Partial<Backup> = {}): Backup {
  return { name, status: 'none', begun: null, copied: 0, of: 0, reason: null, whole: EARLIER, ...fields };
}

const backupList = (...nodes: Backup[]): Fault => respond(200, { nodes });
const clusterList = (...missing: string[][]): Fault =>
  respond(200, {
    backups: missing.map((each, i) => ({
      name: `2026-12-1${i}T060000Z`,
      complete: each.length === 0,
      nodes: 2,
      missing: each,
      bytes: 2048,
    })),
  });
const running = (name: string) => node(name, { status: 'running', begun: NOW, copied: 5, of: 1_200 });
const done = (name: string) =>
  node(name, { status: 'done', begun: NOW, copied: 1_200, of: 1_200, whole: NOW });

async function run(...args: string[]): Promise<CliResult> {
  return await callCli(['backup', ...args], { env: { CIRCLET_ADMIN: proxy.url } });
}

describe('backup', () => {
  test('backup without a name shows the last complete backup of each node, and the cluster backups', async () => {
    proxy.next(backupList(node('a'), node('b', { status: 'off', whole: null })), clusterList([], ['b']));
    const result = await run();
    expect(result).toMatchObject({ code: 0, stderr: '' });
    expect(result.stdout.toString()).toBe(
      `NAME  STATUS  ROWS  LAST FINISHED\na     none       -  ${EARLIER}\nb     off        -  -\n\n` +
        'CLUSTER BACKUP      NODES     SIZE  STATUS\n' +
        '2026-12-10T060000Z      2  2.0 KiB  complete\n' +
        '2026-12-11T060000Z    1/2  2.0 KiB  lacks b\n',
    );
  });

  test('backup --all starts a backup on every node and waits until each has finished', async () => {
    proxy.next(
      backupList(node('a'), node('b', { status: 'done', begun: EARLIER })),
      clusterList([]),
      backupList(node('a'), node('b', { status: 'done', begun: EARLIER })),
      respond(202, node('a')),
      respond(202, node('b')),
      backupList(running('a'), node('b', { status: 'done', begun: EARLIER })),
      backupList(done('a'), running('b')),
      backupList(done('a'), done('b')),
      clusterList([], []),
    );
    const result = await run('--all', '-o', 'json');
    expect(result).toMatchObject({ code: 0, stderr: '' });
    expect(jsonOf(result)).toEqual({
      nodes: [done('a'), done('b')],
      backups: [{ name: '2026-12-11T060000Z', complete: true, nodes: 2, missing: [], bytes: 2048 }],
    });
    expect(
      proxy.seen
        .filter(({ method }) => method === 'POST')
        .map(({ path }) => path)
        .toSorted(),
    ).toEqual(['/v1/backups/a', '/v1/backups/b']);
  });

  test.each([[[]], [['--require-complete']]])(
    'backup --all %j fails if no cluster backup results',
    async (flags) => {
      const [before, earlier] = [backupList(node('a')), clusterList([])];
      proxy.next(before, earlier, before, respond(202, node('a')), backupList(done('a')), earlier);
      const result = await run('--all', ...flags);
      expect(result.code).toEqual(EXIT.failure);
      expect(result.stderr).toContain('not a complete cluster backup');
    },
  );

  test.each([
    [0, [], EXIT.ok, /^circlet: the backup lacks 2 rows that were corrupt on a\. Its other parts have every/],
    [
      1,
      ['a', 'b'],
      EXIT.failure,
      /^circlet: the backup lacks 3 rows .* \(2 on a, 1 on b\)\. The nodes are repairing/,
    ],
  ])('backup --all counts the corrupt rows of a, and %i of b', async (ofB, missing, code, stderr) => {
    const before = backupList(node('a'), node('b'));
    const after = backupList(
      { ...done('a'), corruptRows: 2 },
      { ...done('b'), corruptRows: ofB || undefined },
    );
    const starts = [respond(202, node('a')), respond(202, node('b'))];
    proxy.next(before, clusterList(), before, ...starts, after, clusterList(missing));
    const result = await run('--all');
    expect(result).toMatchObject({ code, stderr: expect.stringMatching(stderr) });
    expect(result.stdout.toString()).toMatch(/CORRUPT ROWS LEFT OUT\na .* 2\n/);
  });

  test.each([
    ['succeeds', clusterList([]), EXIT.ok],
    ['fails for good', clusterList(), EXIT.failure],
  ])('backup --all repeats backups that missed each other, and %s', async (_, last, code) => {
    const before = backupList(node('a'), node('b'));
    const attempt = [
      clusterList(),
      before,
      respond(202, node('a')),
      respond(202, node('b')),
      backupList(done('a'), done('b')),
    ];
    proxy.next(before, ...attempt, clusterList(), ...attempt, last);
    const result = await run('--all');
    expect(result).toMatchObject({ code, stderr: expect.stringContaining('Trying once more') });
    expect(proxy.seen.filter(({ method }) => method === 'POST')).toHaveLength(4);
  });

  const unlisted = respond(409, { code: 'backup_refused', status: 409, detail: 'The bucket is slow.' });

  test.each([
    ['once still finds its backup complete', clusterList([]), EXIT.ok, /^$/],
    ['twice backs up, and says that it cannot tell', unlisted, EXIT.failure, /bucket is slow.*is unknown/s],
  ])('backup --all whose first listing fails %s', async (_, second, code, stderr) => {
    const before = backupList(node('a'));
    proxy.next(
      before,
      unlisted,
      second,
      before,
      respond(202, node('a')),
      backupList(done('a')),
      clusterList([], []),
    );
    const result = await run('--all');
    expect(result).toMatchObject({ code, stderr: expect.stringMatching(stderr) });
  });

  test('backup --all waits while NATS restarts, and does not take an earlier backup for the new one', async () => {
    const refusal = respond(409, {
      code: 'backup_refused',
      status: 409,
      reason: 'bus_down',
      detail: 'No NATS.',
    });
    const silent = backupList(node('a', { status: 'unknown' }));
    const earlier = node('a', { status: 'done', begun: EARLIER });
    proxy.next(
      silent,
      refusal,
      clusterList([]),
      silent,
      refusal,
      respond(202, earlier),
      backupList(earlier),
      backupList(done('a')),
      refusal,
      clusterList([], []),
    );
    const result = await run('--all', '-o', 'json');
    expect(result).toMatchObject({ code: 0, stderr: '' });
    expect(jsonOf(result)).toMatchObject({ nodes: [done('a')], backups: [{ name: '2026-12-11T060000Z' }] });
  });

  test('backup --all with a node down waits for the degraded backup, says what it holds, and fails', async () => {
    const before = backupList(node('a'), node('b', { status: 'unknown' }));
    const degraded = {
      name: '2026-12-17T060000Z',
      complete: false,
      degraded: true,
      nodes: 2,
      missing: ['b'],
      bytes: 1,
    };
    const refusal = respond(409, { code: 'backup_refused', status: 409, detail: 'It is down.' });
    proxy.next(
      before,
      clusterList(),
      before,
      respond(202, node('a')),
      refusal,
      backupList(done('a'), done('b')),
      respond(200, { backups: [degraded] }),
    );
    const { code, stdout, stderr } = await run('--all');
    expect(code).toEqual(EXIT.failure);
    expect(stdout.toString()).toMatch(/ 1\/2 .* degraded: without b/);
    expect(stderr).toMatch(
      /can be restored. It has every write that was acknowledged with w=2.*cannot back up [ab]: .*409/s,
    );
  });

  test('backup reports why a backup failed, and that a node restarted during one', async () => {
    proxy.next(
      backupList(node('a'), node('b')),
      respond(202, node('a')),
      respond(202, node('b')),
      backupList(running('a'), running('b')),
      backupList({ ...running('a'), status: 'failed', reason: 'ENOSPC: no space left' }, node('b')),
    );
    const result = await run('a', 'b');
    expect(result.code).toBe(EXIT.failure);
    expect(result.stderr).toBe(
      'circlet: the backup of a failed: ENOSPC: no space left. b stopped or restarted before its backup was complete: back it up again.\n',
    );
  });

  test('backup prints the detail of a refusal', async () => {
    const result = await run('storage-0');
    expect(result.code).toBe(EXIT.failure);
    expect(result.stderr).toMatch(
      /^circlet: cannot back up: backup_refused \(409\): storage-0 has no backup directory: start it with --backup-dir or --backup-url, or on Kubernetes add a backup component\. "circlet dev" makes no backups: .*"circlet export --all"\. \[trace \w{32}\]\n$/,
    );
  });

  test('backup -o json prints the response of the coordinator', async () => {
    const nodes = ['storage-0', 'storage-1', 'storage-2'].map((name) =>
      node(name, { status: 'off', whole: null }),
    );
    expect(jsonOf(await run('-o', 'json'))).toEqual({ nodes, backups: [] });
  });

  test('backup with both names and --all is a usage error', async () => {
    expect(await run('a', '--all')).toMatchObject({ code: EXIT.usage });
    expect(proxy.seen).toEqual([]);
  });
});
