import type { Backup } from '@circlet/api/backups.ts';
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
const running = (name: string) => node(name, { status: 'running', begun: NOW, copied: 5, of: 1_200 });
const done = (name: string) =>
  node(name, { status: 'done', begun: NOW, copied: 1_200, of: 1_200, whole: NOW });

async function run(...args: string[]): Promise<CliResult> {
  return await callCli(['backup', ...args], { env: { CIRCLET_ADMIN: proxy.url } });
}

describe('backup', () => {
  test('backup without a name shows the last complete backup of each node', async () => {
    proxy.next(backupList(node('a'), node('b', { status: 'off', whole: null })));
    const result = await run();
    expect(result).toMatchObject({ code: 0, stderr: '' });
    expect(result.stdout.toString()).toBe(
      `NAME  STATUS  KEYS  LAST COMPLETE\na     none       -  ${EARLIER}\nb     off        -  -\n`,
    );
  });

  test('backup --all starts a backup on every node and waits until each has finished', async () => {
    proxy.next(
      backupList(node('a'), node('b', { status: 'done', begun: EARLIER })),
      backupList(node('a'), node('b', { status: 'done', begun: EARLIER })),
      respond(202, node('a')),
      respond(202, node('b')),
      backupList(running('a'), node('b', { status: 'done', begun: EARLIER })),
      backupList(done('a'), running('b')),
      backupList(done('a'), done('b')),
    );
    const result = await run('--all', '-o', 'json');
    expect(result).toMatchObject({ code: 0, stderr: '' });
    expect(jsonOf(result)).toEqual({ nodes: [done('a'), done('b')] });
    expect(proxy.seen.filter(({ method }) => method === 'POST').map(({ path }) => path)).toEqual([
      '/v1/backups/a',
      '/v1/backups/b',
    ]);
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
      /^circlet: cannot back up: backup_refused \(409\): storage-0 has no backup directory: start it with --backup-dir\. \[trace \w{32}\]\n$/,
    );
  });

  test('backup -o json prints the response of the coordinator', async () => {
    const nodes = ['storage-0', 'storage-1', 'storage-2'].map((name) =>
      node(name, { status: 'off', whole: null }),
    );
    expect(jsonOf(await run('-o', 'json'))).toEqual({ nodes });
  });

  test('backup with both names and --all is a usage error', async () => {
    expect(await run('a', '--all')).toMatchObject({ code: EXIT.usage });
    expect(proxy.seen).toEqual([]);
  });
});
