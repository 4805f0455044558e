import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { KeyPage } from '@circlet/shared/api/objects.ts';
import { edit } from '@circlet/cluster/testing/fault-proxy.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, test } from 'vitest';
import { type CliResult, jsonOf } from '../../testing/cli.ts';
import { bucket, cluster, overfill, proxy, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();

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
  expect(jsonOf(result)).toMatchObject(partial);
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

test('a failed export to stdout ends with a truncated line, so that importing it fails', async () => {
  await put('k', 'one');
  proxy.next(edit<KeyPage>((page) => ({ ...page, cursor: 'invalid' })));
  const exported = await run();
  expect(exported.code).not.toBe(0);
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'part.ndjson'), exported.stdout);
  const imported = await callCli([
    'import',
    '--url',
    cluster.url,
    `${bucket}-copy`,
    join(folder, 'part.ndjson'),
  ]);
  expect(imported.code).toBe(1);
  expect(imported.stderr).toContain('the export is incomplete');
});
