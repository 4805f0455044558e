import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect, type RawClient } from '@circlet/client/index.ts';
import { afterForwarding, edit, type Fault } from '@circlet/cluster/testing/fault-proxy.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { beforeEach, expect, test } from 'vitest';
import { type CliResult, jsonOf } from '../../testing/cli.ts';
import { bucket, cluster, problem, proxy, stored, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();

let folder: string;
let raw: RawClient;
let file: string;
let copy: string;

beforeEach(async () => {
  folder = temporaryFolder();
  file = join(folder, 'export.ndjson');
  copy = `${bucket}-copy`;
  ({ raw } = connect({ url: cluster.url }));
  await raw.put(bucket, 'k', 'same', { contentType: 'text/plain' });
  await raw.put(bucket, 'k', 'same', { contentType: 'text/plain', atomic: true });
  await raw.patch(bucket, 'count', [{ op: 'increment', by: 7 }]);
});

const run = (...args: string[]): Promise<CliResult> => callCli([...args, '--url', proxy.url]);
const linesOf = (text: string | Buffer): Record<string, unknown>[] =>
  text
    .toString()
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as Record<string, unknown>);
const counters = () => connect({ url: cluster.url }).atomic<number>(copy);

function onAtomicRoutes(fault: Fault): void {
  proxy.fault = ({ path }) => (path.startsWith('/v1/atomic/') ? fault : undefined);
}

test.each([[[]], [['--batch', '10']]])(
  'an import with %j restores atomic and ordinary keys, each as its own kind',
  async (options) => {
    const bytes = Uint8Array.of(0, 255);
    await raw.put(bucket, 'lease', bytes, { atomic: true, ttlSeconds: 600, meta: { owner: 'me' } });
    expect((await run('export', bucket, '--file', file)).stderr).toContain('exported 4 keys (3 atomic)');
    for (let round = 0; round < 2; round++) {
      const result = await run('import', copy, file, ...options, '-o', 'json');
      expect(result.code).toBe(0);
      expect(jsonOf(result)).toMatchObject({ stored: 4, repeatedKeys: 0, unchanged: 3 * round });
    }
    expect(await stored(copy)).toEqual(await stored());
    const { objects } = await raw.keyPage(copy, { atomic: true, values: true });
    expect(objects.map(({ key, siblings }) => [key, siblings])).toMatchObject([
      ['count', [{ contentType: 'application/json', ttlSeconds: undefined }]],
      ['k', [{ contentType: 'text/plain' }]],
      ['lease', [{ value: bytes, meta: { owner: 'me' }, ttlSeconds: expect.closeTo(600, -2) }]],
    ]);
    expect(await counters().increment('count')).toBe(8);
  },
);

test('import --atomic loads counters from a CSV file, and a second run sets none of them back', async () => {
  const csv = join(folder, 'stock.csv');
  writeFileSync(csv, 'item,count\ntea,5\nrice,9\n');
  const load = (...options: string[]) =>
    run('import', copy, csv, '--key', 'item', '--value', 'count', '--atomic', '-o', 'json', ...options);
  expect(jsonOf(await load())).toMatchObject({ stored: 2, failed: 0 });
  expect((await stored(copy)).size).toBe(0);
  expect(await counters().increment('tea', -1)).toBe(4);
  expect(jsonOf(await load())).toMatchObject({ unchanged: 1, failed: 1 });
  expect(await counters().increment('tea', -1)).toBe(3);
  expect(jsonOf(await load('--replace'))).toMatchObject({ unchanged: 1, failed: 0 });
  expect(await counters().increment('tea', -1)).toBe(4);
});

test('import --atomic converts the ordinary keys of an export, except one that has siblings', async () => {
  await raw.put(bucket, 'torn', 'a');
  await raw.put(bucket, 'torn', 'b');
  await run('export', bucket, '--no-atomic', '--file', file);
  const errors = join(folder, 'errors.ndjson');
  const result = await run('import', copy, file, '--atomic', '--errors', errors);
  expect(linesOf(readFileSync(errors))).toMatchObject([{ key: 'torn' }]);
  expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining('line 2: the key has siblings') });
  const { objects } = await raw.keyPage(copy, { atomic: true, values: true });
  expect(objects.map(({ key }) => key)).toEqual(['k']);
});

test('import --atomic stores one record of a repeated key, and its report does not speak of siblings', async () => {
  writeFileSync(file, '{"name":"ada","user":1}\n{"name":"ada","user":2}\n');
  const { code, stdout } = await run('import', copy, file, '--key', 'name', '--atomic');
  expect(code).toBe(1);
  expect(stdout.toString()).toMatch(/1 \(exists 1\)[^]*only one of them is stored/);
  expect(stdout.toString()).not.toContain('sibling');
});

test('import --atomic refuses a bucket name that is too long for atomic keys before it reads the file', async () => {
  const result = await run('import', 'b'.repeat(128), file, '--atomic');
  expect(result).toMatchObject({ code: 2, stderr: expect.stringContaining('at most 127 bytes') });
});

test('the line of an atomic key has no field "key", so that no importer can take it for an ordinary one', async () => {
  const { revision } = await raw.get(bucket, 'count', { atomic: true });
  const { stdout } = await run('export', bucket, '--atomic', '--prefix', 'c');
  expect(linesOf(stdout)).toEqual([
    { atomicKey: 'count', revision: `${revision}`, contentType: 'application/json', value: 7 },
  ]);
  writeFileSync(file, stdout);
  const result = await run('import', copy, file, '--key', 'key', '--value', 'value');
  expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining('drops its atomic keys') });
  expect((await stored(copy)).size).toBe(0);
});

test('an import overwrites an atomic key that has changed only with --replace', async () => {
  await run('export', bucket, '--file', file, '--atomic');
  await run('import', copy, file);
  await counters().increment('count');
  expect(await run('import', copy, file)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('1 atomic key already had another value'),
  });
  expect(jsonOf(await run('import', copy, file, '--if-absent', '-o', 'json'))).toMatchObject({
    alreadyThere: 1,
    failed: 0,
  });
  expect(await counters().get('count')).toBe(8);
  expect(jsonOf(await run('import', copy, file, '--replace', '-o', 'json'))).toMatchObject({
    stored: 2,
    unchanged: 1,
  });
  expect(await counters().get('count')).toBe(7);
});

test('the retry of an import with --replace does not undo an increment that came in between', async () => {
  await run('export', bucket, '--file', file, '--atomic', '--prefix', 'count');
  const faults: Fault[] = [
    afterForwarding(() =>
      counters()
        .increment('count')
        .then(() => 'drop'),
    ),
  ];
  proxy.fault = ({ method }) => (method === 'PUT' ? faults.shift() : undefined);
  expect((await run('import', copy, file, '--replace')).code).toBe(0);
  expect(await counters().get('count')).toBe(8);
});

test('an import warns of revisions that went down, and rejects a revision that is no string of digits', async () => {
  const line = (atomicKey: string, revision: unknown) =>
    JSON.stringify({ atomicKey, revision, contentType: 'text/plain', value: '' });
  writeFileSync(file, [line('high', '18446744073709551615'), line('low', '1'), line('bad', 1)].join('\n'));
  const { code, stderr } = await run('import', copy, file);
  expect(code).toBe(1);
  expect(stderr).toContain('1 atomic key has a lower revision');
  expect(stderr).toContain('line 3: "revision" is not a string of digits');
});

test('an export fails if a proxy hides the atomic routes', async () => {
  onAtomicRoutes(problem('not_found', { reason: 'no_route' }));
  expect(await run('export', bucket)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('--no-atomic'),
  });
});

test('import and a bulk delete send atomic keys in batches', async () => {
  const keys = Array.from({ length: 200 }, (_, i) => [`many/${i}`, i] as const);
  const client = connect({ url: cluster.url });
  await client.atomic(bucket).setMany(keys);
  await run('export', bucket, '--prefix', 'many/', '--file', file);
  for (const [left, ...command] of [
    [200, 'import', copy, file],
    [0, 'delete', copy, '--atomic', '--prefix', 'many/', '--yes'],
  ] as const) {
    proxy.seen.length = 0;
    expect((await run(...command)).code).toBe(0);
    expect(proxy.seen.length).toBeLessThan(40);
    expect((await client.atomic(copy).getMany(keys.map(([key]) => key))).size).toBe(left);
  }
});

test.each([
  ['fails', problem('quorum_unavailable')],
  ['is incomplete', edit((page: object) => ({ ...page, complete: false, missing: [7] }))],
])(
  'an export whose listing of atomic keys %s writes no file, unless --no-atomic is given',
  async (_name, fault) => {
    onAtomicRoutes(fault);
    const result = await run('export', bucket, '--file', file, '--retry-for', '0s');
    expect(result).toMatchObject({ code: 5, stderr: expect.stringContaining('--no-atomic') });
    expect(existsSync(file)).toBe(false);
    expect((await run('export', bucket, '--file', file, '--no-atomic', '--r', 'one')).code).toBe(0);
    expect(linesOf(readFileSync(file))).toMatchObject([{ key: 'k' }]);
  },
);

test('a bucket whose name is too long for atomic keys is still exported', async () => {
  const name = 'n'.repeat(128);
  await raw.put(name, 'k', 'v');
  const { code, stdout } = await run('export', name);
  expect(code).toBe(0);
  expect(linesOf(stdout)).toHaveLength(1);
});
