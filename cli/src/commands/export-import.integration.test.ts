import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { connect, type RawClient } from '@circlet/client/index.ts';
import { loseResponse } from '@circlet/cluster/testing/fault-proxy.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import * as fc from 'fast-check';
import { beforeEach, describe, expect, test } from 'vitest';
import { type CliResult, jsonOf } from '../../testing/cli.ts';
import { bucket, cluster, overfill, problem, proxy, texts, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();

let folder: string;
let client: RawClient;
let files = 0;

beforeEach(() => {
  folder = temporaryFolder();
  client = connect({ url: cluster.url, w: 'all', r: 'all' }).raw;
});

const EARLIER_EXPORT = fileURLToPath(new URL('../import/earlier-export.ndjson', import.meta.url));

function fileOf(...lines: readonly unknown[]): string {
  const file = join(folder, `${++files}.ndjson`);
  writeFileSync(
    file,
    lines.map((line) => (typeof line === 'string' ? line : JSON.stringify(line))).join('\n'),
  );
  return file;
}

async function run(...args: string[]): Promise<CliResult> {
  const result = await callCli([...args, '--url', proxy.url]);
  // On a busy machine an import takes long enough to report its progress.
  return { ...result, stderr: result.stderr.replace(/^\d+% {2}[\d,]+ records? .*\n/gm, '') };
}

async function exported(name: string): Promise<string> {
  const file = fileOf();
  expect((await run('export', name, '--file', file)).code).toBe(0);
  return file;
}

/** Returns every sibling of every key in a comparable form. TTLs are rounded to hours. */
async function contents(name: string): Promise<[string, string[]][]> {
  const { keys, cursor } = await client.keyPage(name);
  expect(cursor).toBeUndefined();
  return await Promise.all(
    keys.map(async (key): Promise<[string, string[]]> => {
      const siblings = (await client.get(name, key)).siblings.map(
        ({ deleted, contentType, meta, value, ttlSeconds }) =>
          JSON.stringify([
            deleted,
            contentType,
            meta,
            Buffer.from(value).toString('base64'),
            ttlSeconds && Math.round(ttlSeconds / 3600),
          ]),
      );
      return [key, siblings.toSorted()];
    }),
  );
}

async function addDelete(name: string, key: string): Promise<void> {
  const { context } = await client.put(name, key, 'to be deleted');
  await client.delete(name, key, { context });
}

const space = fc.string({ unit: fc.constantFrom(' ', '\n', '\r', '\t'), maxLength: 2 });
const json = fc.oneof(
  fc
    .tuple(fc.jsonValue({ maxDepth: 2 }), fc.nat(2))
    .map(([value, indent]) => JSON.stringify(value, null, indent)),
  fc.constantFrom(
    '12345678901234567890',
    '{"a":1.0,"a":-0,"2":1e999}',
    String.raw`"\ud800\u00e9\\"`,
    '\uFEFF{}',
    'null',
    '{"value":"}"}',
  ),
);
const headerText = fc
  .string({
    unit: fc.constantFrom('a', 'Z', ' ', '\t', '"', '\\', ',', '\xe9', '\xff', '\x80'),
    maxLength: 8,
  })
  .map((text) => text.trim());
const sibling = fc.record({
  value: fc.oneof(
    fc.uint8Array({ maxLength: 40 }),
    fc.string({ unit: 'binary' }),
    json,
    fc.tuple(space, json, space).map((parts) => parts.join('')),
  ),
  contentType: fc.oneof(
    {
      weight: 3,
      arbitrary: fc.constantFrom('application/json', 'application/ld+json; v=1', 'text/json', 'text/plain'),
    },
    { weight: 1, arbitrary: headerText.map((text) => `x/y${text}`) },
  ),
  meta: fc.dictionary(
    fc.oneof(fc.stringMatching(/^[a-z0-9_.!-]{1,6}$/), fc.constant('__proto__')),
    headerText,
    { maxKeys: 3 },
  ),
  ttlSeconds: fc.constantFrom(undefined, 3600, 7200),
  copies: fc.constantFrom(1, 1, 1, 2),
});
const objects = fc.uniqueArray(
  fc.record({
    key: fc
      .oneof(fc.string({ unit: 'binary', minLength: 1 }), fc.string({ minLength: 1 }))
      .filter((key) => !key.includes('\0') && key !== '.' && key !== '..'),
    siblings: fc.array(sibling, { minLength: 1, maxLength: 2 }),
    deletes: fc.constantFrom(0, 0, 0, 0, 1, 2),
  }),
  { selector: ({ key }) => key, minLength: 3, maxLength: 8 },
);

describe.each([
  ['one request for each value', []],
  ['batches', ['--batch', '4']],
])('import with %s', (_, batch) => {
  const load = async (file: string, ...args: string[]): Promise<CliResult> =>
    await run('import', bucket, file, ...batch, ...args);
  const people = async (names: readonly string[], ...args: string[]): Promise<CliResult> =>
    await load(
      fileOf(...names.map((name) => ({ id: name[0], name }))),
      '--key',
      'id',
      '--value',
      'name',
      ...args,
    );

  test('export, then import, copies any bucket exactly, and importing again changes nothing', async () => {
    let runs = 0;
    const copies = fc.property(objects, async (given) => {
      const [from, to] = [`${bucket}-${++runs}`, `${bucket}-${runs}-copy`];
      if (runs % 2 === 0) await client.setBucket(to, { ttlSeconds: 5 * 3600 });
      await Promise.all(
        given.map(async ({ key, siblings, deletes }) => {
          for (const { value, copies: count, ...options } of siblings)
            for (let i = 0; i < count; i++) await client.put(from, key, value, options);
          for (let i = 0; i < deletes; i++) await addDelete(from, key);
        }),
      );
      const [original, file] = [await contents(from), await exported(from)];
      expect(original.length).toBe(given.length);
      for (const args of [[], runs % 2 === 0 ? [] : ['--replace']]) {
        expect(await run('import', to, file, ...batch, ...args)).toMatchObject({ code: 0, stderr: '' });
        expect(await contents(to)).toEqual(original);
      }
    });
    await fc.assert(copies, { numRuns: 4 });
  });

  test('records that were deleted or overwritten since an import fail the next one, and --replace restores them', async () => {
    const names = ['anna', 'ben', 'cleo'];
    await people(names);
    await client.delete(bucket, 'a');
    await client.put(bucket, 'b', 'bob', { context: (await client.get(bucket, 'b')).context });
    const again = await people(names, '-o', 'json');
    expect(jsonOf(again)).toMatchObject({ stored: 1, failed: 2, failures: { superseded: 2 } });
    expect(again.code).toBe(1);
    expect(again.stderr).toContain('Run it with --if-absent');
    expect(jsonOf(await people(names, '--replace', '-o', 'json'))).toMatchObject({ stored: 3, unchanged: 1 });
    expect(await people(names)).toMatchObject({ code: 0, stderr: '' });
    for (const name of names) expect(await texts(name.charAt(0))).toEqual([name]);
    expect((await client.get(bucket, 'a')).siblings.length).toBe(1);
  });

  test('a record that has lost to a later write in an lww bucket fails the next import', async () => {
    await client.setBucket(bucket, { reconcile: 'lww' });
    await people(['anna', 'ben']);
    await people(['alex']);
    expect(jsonOf(await people(['anna', 'ben'], '-o', 'json'))).toMatchObject({
      stored: 1,
      failures: { superseded: 1 },
    });
    expect((await people(['anna', 'ben'], '--replace')).code).toBe(0);
    expect(await texts('a')).toEqual(['anna']);
  });

  test('import --replace keeps the last record of a key, and can return to earlier content', async () => {
    for (const names of [
      ['a1', 'a2', 'b1', 'a3', 'a1', 'a4'],
      ['a1', 'b2'],
      ['a4', 'b1'],
      ['a1', 'b2'],
      ['a1', 'b2'],
    ]) {
      expect(await people(names, '--replace')).toMatchObject({ code: 0, stderr: '' });
      for (const key of ['a', 'b'])
        expect(await texts(key)).toEqual([names.findLast((name) => name.startsWith(key))]);
    }
  });

  test('import --replace leaves exactly the exported siblings, even when responses are lost', async () => {
    const from = `${bucket}-from`;
    for (const value of ['x', 'x', 'y'])
      await client.put(from, 'k', value, { ttlSeconds: value === 'y' ? 3600 : 0 });
    await addDelete(from, 'k');
    const file = await exported(from);
    for (const lost of [0, 2, 3, 4, 5, 6]) {
      await client.put(bucket, 'k', 'other');
      let requests = 0;
      proxy.fault = () => (++requests === lost ? loseResponse : undefined);
      expect((await load(file, '--replace')).code).toBe(0);
      expect(await contents(bucket)).toEqual(await contents(from));
    }
  });
});

test('a record that has expired since an import fails the next one', async () => {
  const file = fileOf({ id: 'a', name: 'anna' }, { id: 'b', name: 'ben' });
  const load = (...args: string[]) =>
    run('import', bucket, file, '--key', 'id', '--value', 'name', '--batch', '4', ...args);
  await client.setBucket(bucket, { ttlSeconds: 1 });
  expect((await load()).code).toBe(0);
  await expect.poll(async () => (await client.keyPage(bucket)).keys, { timeout: 10_000 }).toEqual([]);
  await client.setBucket(bucket, { ttlSeconds: 3600 });
  expect(jsonOf(await load('-o', 'json'))).toMatchObject({
    failures: { superseded: 2 },
  });
  expect((await load('--replace')).code).toBe(0);
  expect(await texts('a')).toEqual(['anna']);
});

test('an import beside another value or a delete warns of siblings and names --replace', async () => {
  await client.put(bucket, 'a', 'other');
  await addDelete(bucket, 'b');
  const result = await run('import', bucket, fileOf({ id: 'a' }, { id: 'b' }, { id: 'c' }), '--key', 'id');
  expect(result.code).toBe(0);
  expect(result.stderr).toMatch(/2 of 3 keys checked now have siblings.*--replace/);
});

test('import --if-absent either skips a key or stores all its siblings', async () => {
  await client.put(bucket, 'html', 'other');
  for (let i = 0; i < 2; i++) {
    const result = await run('import', bucket, EARLIER_EXPORT, '--if-absent', '-o', 'json');
    expect(jsonOf(result)).toMatchObject({ stored: 3, alreadyThere: 1 });
    expect(await texts('html')).toEqual(['other']);
    expect(await texts('sib')).toEqual(['a', 'b']);
  }
});

test('a file that an earlier release exported is imported completely', async () => {
  expect(await run('import', bucket, EARLIER_EXPORT)).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('the TTL of 1 value began again'),
  });
  const siblings = async (key: string) => (await client.get(bucket, key)).siblings;
  expect(await siblings('bin')).toMatchObject([
    { contentType: 'image/png', value: Uint8Array.of(137, 80, 78, 71, 0, 255) },
  ]);
  expect(await siblings('html')).toMatchObject([{ contentType: 'text/html', meta: { owner: 'me' } }]);
  expect(await siblings('ttl')).toMatchObject([{ ttlSeconds: expect.closeTo(599, -2) }]);
  expect(await texts('sib')).toEqual(['a', 'b']);
});

test('importing an export with --key key --value value stores only the values, and warns of what it drops', async () => {
  const result = await run('import', bucket, EARLIER_EXPORT, '--key', 'key', '--value', 'value');
  for (const aspect of [
    'TTLs (1 record)',
    'metadata (1',
    'content types (2',
    'siblings (1',
    'binary values (1',
  ])
    expect(result.stderr).toContain(aspect);
  expect((await client.get(bucket, 'html')).siblings).toMatchObject([
    { contentType: 'text/plain; charset=utf-8' },
  ]);
});

test('an lww bucket keeps a value of a key that has a concurrent delete, and the import warns', async () => {
  await client.setBucket(bucket, { reconcile: 'lww' });
  const siblings = [{ contentType: 'text/plain', value: 'a' }, { deleted: true }];
  const result = await run('import', bucket, fileOf({ key: 'k', siblings }));
  expect(result.code).toBe(0);
  expect(result.stderr).toContain('reconcile=lww, which keeps one value');
  expect(await texts('k')).toEqual(['a']);
});

test('an export line of large siblings may exceed the record limit, and fills several batches', async () => {
  const siblings = ['\x01', '\x02', '\x03'].map((char) => ({
    contentType: 'text/plain',
    value: char.repeat(400_000),
  }));
  const file = fileOf({ key: 'k', siblings });
  for (const args of [[], ['--replace']])
    expect(await run('import', bucket, file, '--batch', '10', ...args)).toMatchObject({
      code: 0,
      stderr: '',
    });
  expect((await client.get(bucket, 'k')).siblings.map(({ value }) => value.length)).toEqual([
    400_000, 400_000, 400_000,
  ]);
});

const text = { key: 'k', contentType: 'text/plain', value: 'v' };

test.each([
  ['{"key":"k","contentType":"text/plain","val', 'truncated'],
  [
    { key: 'k', siblingsOmitted: 2, siblings: [{ contentType: 'text/plain', value: 'v' }] },
    'left out some siblings',
  ],
  [
    { ...text, contentType: 'application/json', value: 2, valueText: ' 1' },
    '"value" differs from "valueText"',
  ],
  [{ ...text, value: undefined, valueBase64: 'a!b' }, 'not base64'],
  [{ ...text, meta: { 'a b': 'c' } }, '"meta" is not'],
  [{ ...text, ttlSeconds: 0 }, '"ttlSeconds" is not'],
  [{ ...text, expiresAt: '2026-12-17T06:00:00' }, '"expiresAt" is not'],
  [{ ...text, note: 1 }, 'field "note"'],
  [{ id: 1 }, 'give --key'],
  [{ key: 'k', valueBase64: '' }, 'the field "contentType" is missing'],
])('the line %j of an export fails alone, and the import says why', async (line, why) => {
  const result = await run('import', bucket, fileOf({ ...text, key: 'good' }, line));
  expect(result.code).toBe(1);
  expect(result.stderr).toContain(why);
  expect((await client.keyPage(bucket)).keys).toEqual(['good']);
});

test('importing a file that is not an export needs --key', async () => {
  const result = await run('import', bucket, fileOf({ key: 'k', value: 1 }));
  expect(result.code).toBe(2);
  expect(result.stderr).toContain("'--key <field>'");
});

test('an import with a token that may not read warns that values with a TTL were not read back', async () => {
  proxy.fault = ({ method }) => (method === 'POST' ? problem('forbidden') : undefined);
  const result = await run('import', bucket, fileOf({ ...text, ttlSeconds: 600 }));
  expect(result.code).toBe(0);
  expect(result.stderr).toContain('1 record with a TTL could not be read back');
});

test('a refused import leaves the earlier errors file, and one with --skip adds to it', async () => {
  const errors = fileOf('earlier\n');
  const args = ['import', bucket, fileOf({ id: 'a' }, { id: 'b' }), '--key', 'id', '--errors', errors];
  expect((await run(...args, '--w', '9')).code).toBe(2);
  expect(readFileSync(errors, 'utf8')).toBe('earlier\n');
  proxy.next(problem('value_too_large'));
  expect((await run(...args, '--skip', '1')).code).toBe(1);
  expect(readFileSync(errors, 'utf8')).toMatch(/^earlier\n\{"line":2,.*\n$/);
});

test('import --replace also replaces siblings that one response cannot hold', async () => {
  await overfill('k');
  expect((await run('import', bucket, fileOf(text), '--replace', '--w', 'all')).code).toBe(0);
  expect(await texts('k')).toEqual(['v']);
});
