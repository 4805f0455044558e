import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { CallerAccess } from '@circlet/shared/api/access.ts';
import type { Usage } from '@circlet/shared/api/buckets.ts';
import { connect } from '@circlet/client/index.ts';
import { edit } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, test } from 'vitest';
import { jsonOf } from '../../testing/cli.ts';
import { cluster, problem, proxy, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';
import { EXIT } from '../output/exit-codes.ts';

const [other] = await Promise.all([clusterForFile(), useCluster()]);
const folder = temporaryFolder();
const { raw } = connect({ url: cluster.url });
const target = connect({ url: other.url }).raw;

const text = { contentType: 'text/plain' };
await raw.put('users', 'k', 'longer than the limit', text);
await raw.put('users', 'k', 'atomic', { ...text, atomic: true });
await raw.put('a/é', 'k', 'one', text);
await raw.put('a/é', 'k', 'two', text);
await raw.patch('counters', 'k', [{ op: 'increment', by: 7 }]);
await raw.setBucket('users', { valueBytes: 3, ttlSeconds: 60 });
await raw.setBucket('empty', { reconcile: 'lww' });

const exportAll = (...args: string[]) => callCli(['export', '--all', '--url', proxy.url, ...args]);
const importAll = (stdin: string, ...args: string[]) =>
  callCli(['import', '--all', '-', '--url', other.url, ...args], { stdin });
const withoutRevisions = (lines: Buffer) => lines.toString().replaceAll(/"revision":"\d+",/g, '');

test('import --all restores every bucket of export --all, with its properties, and stores nothing twice', async () => {
  const file = join(folder, 'all.ndjson');
  expect(await exportAll('--file', file)).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('exported 4 keys (2 atomic) of 3 buckets, and the properties of 2\n'),
  });
  const exported = readFileSync(file);
  expect(exported.toString()).toContain('{"bucket":"empty","properties":{"reconcile":"lww"}}\n');
  expect(exported.toString()).toContain('{"bucket":"users","key":"k","contentType":"text/plain",');
  const first = await callCli(['import', '--all', file, '--batch', '9', '--url', other.url, '-o', 'json']);
  expect(first.code).toBe(0);
  expect(jsonOf(first)).toMatchObject({
    bucket: null,
    stored: 4,
    repeatedKeys: 0,
    properties: { stored: 2, failures: [] },
    warnings: [],
  });
  await target.updateBucket('users', { valueBytes: null });
  expect((await importAll(exported.toString(), '--replace')).code).toBe(0);
  const copy = await callCli(['export', '--all', '--url', other.url]);
  expect(withoutRevisions(copy.stdout)).toBe(withoutRevisions(exported));
});

test('export --all lists the third bucket while it waits for the second', async () => {
  const third = Promise.withResolvers<undefined>();
  proxy.fault = ({ path }) => {
    if (path === '/v1/kv/users') third.resolve(undefined);
    return path === '/v1/kv/counters' ? third.promise : undefined;
  };
  expect((await exportAll('--retry-for', '0s')).code).toBe(0);
});

test('import --all keeps the other properties of a bucket unless --replace is given, and names those it cannot store', async () => {
  await target.setBucket('own', { r: 1 });
  const line = '{"bucket":"own","properties":{"w":1}}\n';
  expect(await importAll(line)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('own: it has others'),
  });
  expect((await importAll(line, '--if-absent')).code).toBe(0);
  expect((await target.getBucket('own')).properties).toEqual({ r: 1 });
  const { code, stderr } = await importAll(`{"bucket":"odd","properties":{"r":7}}\n${line}`, '--replace');
  expect(code).toBe(1);
  expect(stderr).toMatch(/properties of odd: .*r must be at most 3/);
  expect((await target.getBucket('own')).properties).toEqual({ w: 1 });
});

test.each([
  ['/v1/usage', edit<Usage>((usage) => ({ ...usage, complete: false })), EXIT.unavailable, 'too few nodes'],
  ['/v1/usage', problem('not_found'), EXIT.failure, 'Check that the URL has no /v1'],
  [
    '/v1/access',
    edit<CallerAccess>(({ name }) => ({ name, grants: [{ buckets: ['user*'], may: ['list', 'read'] }] })),
    EXIT.failure,
    'the token lacks',
  ],
  ['/v1/atomic/', problem('not_found'), EXIT.failure, 'give --no-atomic'],
])(
  'export --all writes no file if the response of %s could hide data',
  async (route, fault, exit, message) => {
    proxy.fault = ({ path }) => (path.startsWith(route) ? fault : undefined);
    const file = join(folder, 'incomplete.ndjson');
    expect(await exportAll('--file', file)).toMatchObject({
      code: exit,
      stderr: expect.stringContaining(message),
    });
    expect(existsSync(file)).toBe(false);
  },
);

const KEY = '"key":"k","contentType":"text/plain","value":"v"}\n';

test.each([
  [['import', 'b', '-'], `{"bucket":"a",${KEY}`, 'use "circlet import --all FILE"'],
  [['import', '--all', '-'], `{${KEY}`, 'use "circlet import BUCKET FILE"'],
  [['import', '--all', 'b', '-'], '', '--all takes only a file'],
  [['import', 'b'], '', "missing required argument 'file'"],
  [['export', '--all', 'b'], '', '--all takes no bucket'],
  [['export'], '', 'Give a bucket, or --all'],
])(
  '%j is refused if it does not fit the file or the arguments, and sends nothing',
  async (args, stdin, message) => {
    const { code, stderr } = await callCli([...args, '--url', proxy.url], { stdin });
    expect(code).toEqual(EXIT.usage);
    expect(stderr).toContain(message);
    expect(proxy.seen).toEqual([]);
  },
);

test('import --all stores no key if the token may not store the properties, and needs no right for those that are there', async () => {
  const writer = edit<CallerAccess>(({ name }) => ({
    name,
    grants: [
      { buckets: ['*'], may: ['write'] },
      { buckets: ['other*'], may: ['admin'] },
    ],
  }));
  proxy.fault = ({ path }) => (path === '/v1/access' ? writer : undefined);
  const stdin = `{"bucket":"guarded","properties":{"w":1}}\n{"bucket":"guarded",${KEY}`;
  const run = () => callCli(['import', '--all', '-', '--url', proxy.url], { stdin });
  expect(await run()).toMatchObject({ code: EXIT.failure, stderr: expect.stringContaining('lacks "admin"') });
  expect((await raw.get('guarded', 'k')).siblings).toEqual([]);
  await raw.setBucket('guarded', { w: 1 });
  expect((await run()).code).toBe(EXIT.ok);
});
