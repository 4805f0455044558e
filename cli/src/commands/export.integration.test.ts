import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { KeyPage } from '@circlet/shared/api/objects.ts';
import { edit, silence } from '@circlet/cluster/testing/fault-proxy.ts';
import { must } from '@circlet/shared/assert.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, test } from 'vitest';
import { type CliResult, jsonOf, startCli } from '../../testing/cli.ts';
import { bucket, cluster, overfill, problem, proxy, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();

const MARK = '{"key":';

const run = async (...args: string[]): Promise<CliResult> =>
  await callCli(['export', '--url', proxy.url, bucket, ...args]);

async function put(key: string, body: string, headers: Record<string, string> = {}): Promise<void> {
  const response = await fetch(`${cluster.url}/v1/kv/${bucket}/${key}?w=all`, {
    method: 'PUT',
    body,
    headers: { 'content-type': 'text/plain', ...headers },
  });
  expect(response.status).toBe(204);
}

test('export writes a line for each key, with its type, metadata and TTL', async () => {
  await put('a', '{"n":1}', { 'content-type': 'application/json', 'circlet-meta-by': 'me' });
  await put('b', 'text', { 'circlet-ttl': '3600' });
  await put('c', 'raw', { 'content-type': 'image/x' });
  const lines = (await run()).stdout.toString().trimEnd().split('\n');
  expect(lines.map((line): unknown => JSON.parse(line))).toEqual([
    { key: 'a', contentType: 'application/json', meta: { by: 'me' }, value: { n: 1 } },
    {
      key: 'b',
      ttlSeconds: expect.closeTo(3600, -2),
      expiresAt: expect.any(String),
      contentType: 'text/plain',
      value: 'text',
    },
    { key: 'c', contentType: 'image/x', valueBase64: 'cmF3' },
  ]);
});

test('export fetches and writes the siblings that did not fit in the page', async () => {
  const values = ['1', '2', '3'].map((digit) => digit.repeat(400_000));
  for (const value of values) await put('k', value);
  const page = (await (await fetch(`${cluster.url}/v1/kv/${bucket}?values=1`)).json()) as KeyPage;
  expect(page.objects).toMatchObject([{ siblingsOmitted: 1 }]);
  const folder = temporaryFolder();
  const file = join(folder, 'b.ndjson');
  expect((await run('--file', file)).code).toBe(0);
  const { siblings } = JSON.parse(readFileSync(file, 'utf8')) as { siblings: { value: string }[] };
  expect(siblings.map(({ value }) => values.indexOf(value)).toSorted((a, b) => a - b)).toEqual([0, 1, 2]);
  const ordinary = proxy.seen.filter(({ path }) => !path.startsWith('/v1/atomic/'));
  expect(ordinary.map(({ query }) => query.get('r'))).toEqual(['quorum', 'quorum']);
});

test('a key with more values than any response holds is marked, and export and get say so', async () => {
  await overfill('k');
  const partial = { siblingsOmitted: 1, siblings: Array.from({ length: 15 }, () => ({})) };
  const result = await run();
  expect(result.code).toBe(1);
  expect(result.stderr).toContain('the export is incomplete: 1 key had');
  const [line = '', last] = result.stdout.toString().split('\n');
  expect(JSON.parse(line)).toMatchObject(partial);
  expect(last).toBe(MARK);
  const got = await callCli(['get', '--url', proxy.url, bucket, 'k', '-o', 'json']);
  expect(got.stderr).toContain('has 16 concurrent values');
  expect(jsonOf(got)).toMatchObject(partial);
});

test.for([
  ['/dev/full', 'no space left on the device'],
  ['/nowhere/b.ndjson', 'no such file or directory'],
] as const)(
  'export --file %s fails with the reason why the file cannot be written',
  async ([file, why], { skip }) => {
    skip(file === '/dev/full' && !existsSync(file), 'only Linux has this device');
    await put('k', 'one');
    const result = await run('--file', file);
    expect(result.code).toBe(1);
    expect(result.stderr).toBe(`circlet: cannot write ${file}: ${why}.\n`);
  },
);

test('export keeps the text of a JSON value, and adds valueText if it has line breaks', async () => {
  const json = { 'content-type': 'application/json' };
  await put('a', '{"id": 12345678901234567890,"n":1.0}', json);
  await put('b', '{\n  "n": 1e400\n}\n', json);
  expect((await run()).stdout.toString().split('\n')).toEqual([
    '{"key":"a","contentType":"application/json","value":{"id": 12345678901234567890,"n":1.0}}',
    String.raw`{"key":"b","contentType":"application/json","value":{"n": 1e400},"valueText":"{\n  \"n\": 1e400\n}\n"}`,
    '',
  ]);
});

test.each([
  ['fails', ['--r', '9'], 2, 'invalid_parameter'],
  ['is incomplete', [], 5, 'b.ndjson was not written'],
])('an export that %s leaves the earlier file as it was', async (_, args, code, message) => {
  await put('k', 'one');
  const folder = temporaryFolder();
  const file = join(folder, 'b.ndjson');
  writeFileSync(file, 'earlier');
  if (args.length === 0) proxy.next(edit<KeyPage>((page) => ({ ...page, complete: false, missing: [3] })));
  const result = await run('--file', file, '--retry-for', '0s', ...args);
  expect(result.code).toEqual(code);
  expect(result.stderr).toContain(message);
  expect(readFileSync(file, 'utf8')).toBe('earlier');
  expect(readdirSync(dirname(file))).toEqual(['b.ndjson']);
});

async function expectImportToFail(exported: Buffer, stored: number): Promise<void> {
  const args = ['import', '--url', cluster.url, `${bucket}-copy`, '-', '-o', 'json'];
  const imported = await callCli(args, { stdin: exported });
  expect(imported.code).toBe(1);
  expect(imported.stderr).toContain('the export is incomplete');
  const copied = await callCli(['ls', '--url', cluster.url, `${bucket}-copy`]);
  expect(copied.stdout.toString().split('\n')).toHaveLength(stored + 1);
}

test.each([
  ['fails after a page', edit<KeyPage>((page) => ({ ...page, cursor: 'invalid' })), [], 1],
  ['fails at once', problem('forbidden'), [], 0],
  ['fails with --file /dev/stdout', problem('forbidden'), ['--file', '/dev/stdout'], 0],
  ['is incomplete', edit<KeyPage>((page) => ({ ...page, complete: false, missing: [3] })), [], 1],
])(
  'an export to a pipe that %s ends with a truncated line, so that importing it fails',
  async (_, fault, args, stored) => {
    await put('k', 'one');
    proxy.next(fault);
    const exported = await run('--retry-for', '0s', ...args);
    expect(exported.code).not.toBe(0);
    await expectImportToFail(exported.stdout, stored);
  },
);

test.each([
  ['SIGINT', 130],
  ['SIGTERM', 143],
  ['SIGHUP', 129],
] as const)('an export that %s ends leaves a truncated line in redirected output', async (signal, code) => {
  await put('k', 'one');
  proxy.fault = ({ path }) => (path.startsWith('/v1/atomic/') ? silence : undefined);
  const file = join(temporaryFolder(), 'b.ndjson');
  await using output = await open(file, 'w');
  const { child, done } = startCli(['export', '--url', proxy.url, bucket], { stdout: output.fd });
  await expect.poll(() => readFileSync(file, 'utf8'), { timeout: 60_000 }).toContain('one');
  child.kill(signal);
  expect((await done).code).toBe(code);
  await expectImportToFail(readFileSync(file), 1);
});

test('after a signal, a slow reader gets the lines that were being written, and then the truncated one', async () => {
  await put('k', 'v'.repeat(500_000));
  proxy.fault = ({ path }) => (path.startsWith('/v1/atomic/') ? silence : undefined);
  const { child, done } = startCli(['export', '--url', proxy.url, bucket]);
  const reader = must(child.stdout, 'stdout');
  await once(reader, 'data');
  reader.pause();
  child.kill('SIGTERM');
  // Each turn takes one chunk, so the pipe stays full.
  reader.on('data', () => {
    reader.pause();
    setImmediate(() => reader.resume());
  });
  reader.resume();
  await expectImportToFail((await done).stdout, 1);
});
