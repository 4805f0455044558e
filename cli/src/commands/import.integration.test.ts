import {
  appendFileSync,
  closeSync,
  existsSync,
  openSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import type { IncomingHttpHeaders } from 'node:http';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import type { BatchAnswer } from '@circlet/shared/api/objects.ts';
import {
  afterForwarding,
  drop,
  edit,
  type Fault,
  loseResponse,
  respond,
  type SeenRequest,
  silence,
} from '@circlet/cluster/testing/fault-proxy.ts';
import { proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { beforeEach, describe, expect, test } from 'vitest';
import { type CliResult, runCli, startCli } from '../../testing/cli.ts';
import {
  bucket,
  cluster,
  problem,
  problemBody,
  proxy,
  stored,
  texts,
  useCluster,
  valueCount,
} from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';
import type { ErrorEntry } from '../import/report/errors-file.ts';
import type { Report } from '../import/report/report.ts';

await useCluster();

let folder: string;

beforeEach(() => {
  folder = temporaryFolder();
});

/** For a fault that picks a record by its path. */
const ONE_PER_REQUEST = ['--concurrency', '64'];
const timedOut = afterForwarding(problem('timeout', { outcome: 'unknown' }));
const busyFor = (seconds: number): Fault =>
  problem('overloaded', { outcome: 'none' }, { 'retry-after': `${seconds}` });

function input(name: string, lines: readonly string[]): string {
  const file = join(folder, name);
  writeFileSync(file, lines.map((line) => `${line}\n`).join(''));
  return file;
}

function people(count: number): string[] {
  return Array.from({ length: count }, (_, i) => JSON.stringify({ id: `p${i}`, name: `Person ${i}` }));
}

async function importFile(file: string, ...args: string[]): Promise<CliResult> {
  const result = await callCli(['import', bucket, file, '--key', 'id', '--url', proxy.url, ...args]);
  // On a busy machine an import takes long enough to report its progress.
  return { ...result, stderr: result.stderr.replace(/^\d+% {2}[\d,]+ records? .*\n/gm, '') };
}

function reportIn(result: CliResult): Report {
  const report: Report = JSON.parse(result.stdout.toString());
  return report;
}

function entriesIn(errorsFile: string): ErrorEntry[] {
  const lines = readFileSync(errorsFile, 'utf8').trimEnd().split('\n');
  return lines.map((line): ErrorEntry => JSON.parse(line));
}

const firstAttempt = (headers: IncomingHttpHeaders): boolean =>
  proxy.sent('PUT').filter((each) => each.headers['idempotency-key'] === headers['idempotency-key'])
    .length === 1;

test('import stores each NDJSON line byte for byte under its key, and prints a report', async () => {
  const file = input('people.ndjson', [...people(20), '{"id":"ü/x",  "n":1.0}']);
  const result = await importFile(file, '-o', 'json');
  expect(result.code).toBe(0);
  expect(result.stderr).toBe('');
  expect(reportIn(result)).toMatchObject({
    bucket,
    source: file,
    ending: 'finished',
    records: 21,
    stored: 21,
    alreadyThere: null,
    failed: 0,
    unsettled: 0,
    retries: 0,
    errors: {},
  });
  expect(await texts('p7')).toEqual(['{"id":"p7","name":"Person 7"}']);
  expect(await texts('ü/x')).toEqual(['{"id":"ü/x",  "n":1.0}']);
  expect(proxy.seen[0]?.headers['content-type']).toBe('application/json');
});

test('import stores CSV rows as JSON, and handles quotes, newlines and a byte order mark', async () => {
  const file = join(folder, 'people.csv');
  writeFileSync(file, '\uFEFFid,note\r\n1,"a ""b"",\nc"\r\n2,\r\n');
  expect((await importFile(file)).code).toBe(0);
  expect(await texts('1')).toEqual([String.raw`{"id":"1","note":"a \"b\",\nc"}`]);
  expect(await texts('2')).toEqual(['{"id":"2","note":""}']);
});

test('import reads stdin and stores one field with --value', async () => {
  const result = await callCli(
    ['import', bucket, '-', '--format', 'ndjson', '--key', 'id', '--value', 'name', '--url', proxy.url],
    { stdin: people(3).join('\n') },
  );
  expect(result.code).toBe(0);
  expect(await texts('p2')).toEqual(['Person 2']);
  expect(result.stdout.toString()).toMatch(/^records +3 read from -\n/);
});

test.each([
  {
    stdin: '{"k":"a","v":"x","base64":true}\n{"k":"b","v":"x","expiration_ttl":60}',
    options: ['--key', 'k', '--value', 'v'],
    dropped: 'fields "base64", "expiration_ttl"',
  },
  {
    stdin: '{"a":{"id":1,"b":{"v":{"c":1},"ttl":9}}}\n',
    options: ['--format', 'ndjson', '--key', '/a/id', '--value', '/a/b/v'],
    dropped: 'field "/a/b/ttl"',
  },
  { stdin: '{"a":{"v":1,"ttl":9}}', options: ['--format', 'map', '--value', 'v'], dropped: 'field "ttl"' },
  { stdin: 'K,V,TTL\na,x,9\n', options: ['--key', 'k', '--value', 'v'], dropped: 'field "TTL"' },
  {
    stdin: `k,v,${Array.from({ length: 30 }, (_, i) => `c${i}`).join()}\na,x${',1'.repeat(30)}\n`,
    options: ['--key', 'k', '--value', 'v'],
    dropped: `fields ${Array.from({ length: 20 }, (_, i) => `"c${i}"`).join(', ')}, and others`,
  },
  { stdin: '{"k":"a","v":{"b":1}}', options: ['--key', 'k', '--value', 'v'], dropped: undefined },
])('an import with $options names the $dropped as dropped', async ({ stdin, options, dropped }) => {
  const { code, stderr } = await callCli(['import', bucket, '-', ...options, '--url', proxy.url], {
    stdin,
  });
  expect(code).toBe(0);
  expect(/--value dropped the (.*?)\. /.exec(stderr)?.[1]).toBe(dropped);
});

test('an import whose first line lacks contentType names that field', async () => {
  const stdin = '{"key":"a","valueBase64":"AA=="}\n';
  const { code, stderr } = await callCli(['import', bucket, '-', '--url', proxy.url], { stdin });
  expect(code).toBe(2);
  expect(stderr).toContain('line 1 lacks the field "contentType"');
});

test('importing the same file again stores nothing twice, even with repeated records', async () => {
  const file = input('people.ndjson', [...people(10), ...people(5), '{"id":"p0","name":"someone else"}']);
  expect(reportIn(await importFile(file, '-o', 'json'))).toMatchObject({
    records: 16,
    stored: 16,
    repeatedKeys: 6,
  });
  expect(await valueCount()).toBe(16);
  expect((await importFile(file)).code).toBe(0);
  expect(await valueCount()).toBe(16);
  // Batching, reordering and added records make no difference either.
  const lines = readFileSync(file, 'utf8').trimEnd().split('\n');
  const other = input('other.ndjson', ['{"id":"new"}', ...lines.toReversed()]);
  expect((await importFile(other, '--batch', '10')).code).toBe(0);
  expect(await valueCount()).toBe(17);
});

test('import sends batches by default, and stores nothing twice if their response is lost', async () => {
  proxy.failNext('POST', loseResponse);
  const result = await importFile(input('people.ndjson', people(250)), '-o', 'json');
  expect(reportIn(result)).toMatchObject({ stored: 250, failed: 0 });
  expect(proxy.sent('PUT')).toEqual([]);
  expect(await valueCount()).toBe(250);
});

test.each([403, 404, 405])(
  'by default, import does without a batch route that a proxy answers with %i',
  async (status) => {
    proxy.fault = ({ path }) => (path === '/v1/batch' ? respond(status, 'no') : undefined);
    const result = await importFile(input('people.ndjson', people(120)), '-o', 'json');
    expect(reportIn(result)).toMatchObject({ ending: 'finished', stored: 120, failed: 0, errors: {} });
    expect(await valueCount()).toBe(120);
  },
);

test('import retries 503, 429, lost responses and unknown outcomes until each record is stored once', async () => {
  const faults = [
    problem('quorum_unavailable', { outcome: 'none' }),
    busyFor(0),
    timedOut,
    loseResponse,
    drop,
  ];
  proxy.fault = ({ path, headers }) =>
    firstAttempt(headers) ? faults[Number(/\d+$/.exec(path)) % 6] : undefined;
  const result = await importFile(input('people.ndjson', people(12)), ...ONE_PER_REQUEST, '-o', 'json');
  expect(result.code).toBe(0);
  expect(result.stderr).toBe('');
  const report = reportIn(result);
  expect(report).toMatchObject({
    stored: 12,
    failed: 0,
    retries: 10,
    errors: { quorum_unavailable: 2, overloaded: 2, timeout: 2, lost_answer: 4 },
  });
  expect(report.latencyMs.p50).toBeGreaterThan(0);
  expect(await valueCount()).toBe(12);
});

test('a batched import settles each record separately, and retries only transient failures', async () => {
  const busy = { status: 429, problem: problemBody('overloaded', { outcome: 'none' }) };
  proxy.next(edit<BatchAnswer>(({ results }) => ({ results: results.with(4, busy) })));
  const tooLarge = JSON.stringify({ id: 'p3', blob: 'x'.repeat(VALUE_BYTES_MAX) });
  const result = await importFile(
    input('people.ndjson', people(25).with(3, tooLarge)),
    '--w',
    'all',
    '--batch',
    '10',
    '--concurrency',
    '1',
    '-o',
    'json',
  );
  expect(result.code).toBe(1);
  expect(reportIn(result)).toMatchObject({
    records: 25,
    stored: 24,
    failed: 1,
    retries: 1,
    failures: { value_too_large: 1 },
  });
  expect(await valueCount()).toBe(24);
  const batch = '/v1/batch?w=all';
  expect(proxy.seen.map(({ path, query }) => `${path}?${query.toString()}`)).toEqual([
    batch,
    `/v1/buckets/${bucket}?`,
    `/v1/kv/${bucket}/p4?w=all`,
    batch,
    batch,
    // It reads a sample of the keys, to warn of siblings.
    batch,
  ]);
});

test('the batches of an import stay within the size limit', async () => {
  const lines = Array.from({ length: 9 }, (_, i) =>
    JSON.stringify({ id: `p${i}`, blob: 'x'.repeat(400_000) }),
  );
  const result = await importFile(input('big.ndjson', lines), '--batch', '256', '-o', 'json');
  expect(reportIn(result)).toMatchObject({ stored: 9, failed: 0 });
  expect(await valueCount()).toBe(9);
});

test('a batch that a proxy answers with 413 is halved until it fits, and later batches are halved at once', async () => {
  const isTooLarge = ({ body }: { readonly body: Buffer }) => body.length > 50_000;
  proxy.fault = (request) => (isTooLarge(request) ? respond(413, 'large') : undefined);
  const lines = Array.from({ length: 48 }, (_, i) =>
    JSON.stringify({ id: `p${i + 10}`, blob: 'x'.repeat(i === 47 ? 60_000 : 9_000) }),
  );
  const result = await importFile(
    input('big.ndjson', lines),
    '--batch',
    '16',
    '--concurrency',
    '1',
    '-o',
    'json',
  );
  expect(reportIn(result)).toMatchObject({ stored: 47, failed: 1, failures: { http_413: 1 } });
  expect(await valueCount()).toBe(47);
  // 16 records, 8 records, the last two records, and the last one, which is too large alone.
  expect(proxy.seen.filter(isTooLarge).map(({ method }) => method)).toEqual(['POST', 'POST', 'POST', 'PUT']);
});

test('import counts and prints failed records, and writes them with their reasons to the errors file', async () => {
  const big = JSON.stringify({ id: 'big', blob: 'x'.repeat(VALUE_BYTES_MAX) });
  const file = input('mixed.ndjson', ['{"id":"a"}', '{"id":', big, '{"name":"no key"}', '{"id":"b"}']);
  const errors = join(folder, 'errors.ndjson');
  const result = await importFile(file, '--errors', errors, '-o', 'json');
  expect(result.code).toBe(1);
  expect(reportIn(result)).toMatchObject({
    records: 5,
    stored: 2,
    failed: 3,
    failures: { malformed: 2, value_too_large: 1 },
  });
  expect(result.stderr).toContain('circlet: line 2: not valid JSON: ');
  expect(result.stderr).toContain(
    'circlet: line 4: field "id" is missing, or is neither a string nor a number.\n',
  );
  expect(result.stderr).toContain('circlet: cannot store line 3: value_too_large (413)');
  expect(result.stderr).toContain(`3 records of ${file} failed. Correct them and run the import again: `);
  expect(result.stderr).toContain('For a value that is too large, ');
  expect(entriesIn(errors).toSorted((a, b) => a.line - b.line)).toMatchObject([
    { line: 2, record: 2, key: null, code: 'malformed', status: null, outcome: 'none', input: '{"id":' },
    {
      line: 3,
      record: 3,
      key: 'big',
      code: 'value_too_large',
      status: 413,
      outcome: 'none',
      traceId: expect.stringMatching(/^\w{32}$/),
      input: big,
    },
    { line: 4, record: 4, code: 'malformed', input: '{"name":"no key"}' },
  ]);
});

test('a failed CSV row is written to the errors file as JSON, and importing that stores it only once', async () => {
  const csv = join(folder, 'people.csv');
  writeFileSync(csv, 'id,name\n1,Anna\n2,Ben\n');
  const errors = join(folder, 'errors.ndjson');
  proxy.fault = ({ path }) => (path.endsWith('/1') ? timedOut : undefined);
  const result = await importFile(csv, ...ONE_PER_REQUEST, '--errors', errors, '--retry-for', '0s');
  expect(result.code).toBe(1);
  expect(result.stderr).toContain('The write may have happened, or appear later.');
  proxy.next();
  const inputs = entriesIn(errors).map((entry) => entry.input);
  expect(inputs).toEqual(['{"id":"1","name":"Anna"}']);
  expect(
    (
      await callCli(['import', bucket, '-', '--format', 'ndjson', '--key', 'id', '--url', proxy.url], {
        stdin: inputs.join('\n'),
      })
    ).code,
  ).toBe(0);
  expect(await valueCount()).toBe(2);
});

test('import prints only the first five failures', async () => {
  const result = await importFile(
    input(
      'bad.ndjson',
      Array.from({ length: 30 }, () => '?'),
    ),
  );
  expect(result.code).toBe(1);
  expect(result.stderr.split('\n').filter((line) => line.includes('not valid JSON')).length).toBe(5);
  expect(result.stderr).toContain('Further failures are only counted; --errors FILE keeps them all.');
});

test.each([[[]], [['--batch', '5']]])(
  'import --if-absent %j brings a key back each time it is deleted, and keeps newer values',
  async (flags) => {
    const circlet = (...args: string[]) => callCli([...args, '--url', proxy.url]);
    const file = input('twice.ndjson', ['{"id":"gone"}', '{"id":"changed"}']);
    await importFile(file, '--if-absent', ...flags);
    await circlet('put', bucket, 'changed', 'newer', '--replace');
    for (const _ of ['first', 'second']) {
      await circlet('delete', bucket, 'gone');
      expect((await importFile(file, '--if-absent', ...flags)).code).toBe(0);
      expect((await circlet('get', bucket, 'gone')).stdout.toString()).toContain('"gone"');
    }
    expect((await circlet('get', bucket, 'changed')).stdout.toString()).toContain('newer');
  },
);

test('import --if-absent counts keys with another value, and acknowledges its own earlier writes again', async () => {
  const [first = '', ...rest] = people(10);
  await importFile(input('other.ndjson', [first.replace('}', ',"x":1}')]));
  const file = input('people.ndjson', [first, ...rest]);
  const once = reportIn(await importFile(file, '--if-absent', '-o', 'json'));
  expect(once).toMatchObject({ stored: 9, alreadyThere: 1, failed: 0 });
  appendFileSync(file, '{"id":"new"}\n');
  const again = reportIn(await importFile(file, '--if-absent', '-o', 'json'));
  expect(again).toMatchObject({ stored: 10, alreadyThere: 1, failed: 0 });
  expect(await valueCount()).toBe(11);
});

describe.each([[['--if-absent']], [['--if-absent', '--batch', '4']]])('import %j', (args) => {
  const isRead = ({ body }: SeenRequest): boolean => body.includes('"op":"get"');
  const isWrite = ({ method, body }: SeenRequest): boolean => method === 'PUT' || body.includes('"op":"put"');

  test('keeps the first record of a key, and fills a deleted key without a sibling', async () => {
    await callCli(['put', bucket, 'b', 'old', '--url', proxy.url]);
    await callCli(['delete', bucket, 'b', '--url', proxy.url]);
    const lines = ['{"id":"a","n":1}', '{"id":"a","n":2}', '{"id":"b"}'];
    const report = reportIn(await importFile(input('a.ndjson', lines), ...args, '-o', 'json'));
    expect(report).toMatchObject({ stored: 2, alreadyThere: 1 });
    expect([await texts('a'), await texts('b')]).toEqual([[lines[0]], [lines[2]]]);
  });

  test('writes nothing after a read that failed', async () => {
    const ownersDown = problem('quorum_unavailable', { need: 2, got: 1, ownersDown: true });
    proxy.fault = (request) => (isRead(request) ? ownersDown : undefined);
    const result = await importFile(input('a.ndjson', people(3)), ...args, '--retry-for', '0s', '-o', 'json');
    expect(result.code).not.toBe(0);
    expect(reportIn(result)).toMatchObject({ stored: 0, alreadyThere: 0 });
    expect(proxy.seen.filter(isWrite)).toEqual([]);
  });

  test('stores each record once when responses are lost', async () => {
    const faults = [loseResponse, timedOut];
    proxy.fault = (request) => (isWrite(request) ? faults.shift() : undefined);
    const report = reportIn(await importFile(input('a.ndjson', people(3)), ...args, '-o', 'json'));
    expect(report).toMatchObject({ stored: 3, alreadyThere: 0, failed: 0 });
    expect(await valueCount()).toBe(3);
  });

  const withSiblings = (): string[] => {
    const siblings = ['a', 'b'].map((text) => ({ contentType: 'text/plain', valueBase64: btoa(text) }));
    return [
      'import',
      bucket,
      input('a.ndjson', [JSON.stringify({ key: 'k', siblings })]),
      '--url',
      proxy.url,
    ];
  };

  test('completes the siblings of a record that its first attempt stored in part', async () => {
    const storesFirst: Fault = async () => {
      const [first] = JSON.parse(String(proxy.seen.find(isWrite)?.body)).operations;
      const [headers, body] = [
        { 'content-type': 'application/json' },
        JSON.stringify({ operations: [first] }),
      ];
      await fetch(`${cluster.url}/v1/batch`, { method: 'POST', headers, body });
      return 'drop';
    };
    const faults = [storesFirst];
    proxy.fault = (request) => (isWrite(request) ? faults.shift() : undefined);
    expect((await callCli([...withSiblings(), ...args])).code).toBe(0);
    expect(await texts('k')).toEqual(['a', 'b']);
  });

  test('brings back no sibling to a key that was resolved to another one', async () => {
    await callCli(['put', bucket, 'k', 'a', '--content-type', 'text/plain', '--url', proxy.url]);
    expect(reportIn(await callCli([...withSiblings(), ...args, '-o', 'json'])).alreadyThere).toBe(1);
    expect(await texts('k')).toEqual(['a']);
  });
});

test('import finishes its work, then fails in one line if stdout is on a full disk', async ({ skip }) => {
  skip(!existsSync('/dev/full'), 'only Linux has this device');
  const full = openSync('/dev/full', 'w');
  const args = ['import', bucket, input('people.ndjson', people(3)), '--key', 'id', '--url', proxy.url];
  const result = await runCli(args, { stdout: full });
  closeSync(full);
  expect(result.code).toBe(1);
  expect(result.stderr).toBe('circlet: cannot write to stdout: no space left on the device.\n');
  expect(await valueCount()).toBe(3);
});

test('Ctrl-C lets an import finish its requests in flight, and resuming stores each record once', async () => {
  const file = input('people.ndjson', people(60));
  const { promise: held, resolve: release } = Promise.withResolvers<void>();
  const hold: Fault = async (forward) => await held.then(forward);
  proxy.fault = () => (proxy.sent('PUT').length > 10 ? hold : undefined);
  const running = startCli([
    'import',
    bucket,
    file,
    '--key',
    'id',
    '--concurrency',
    '8',
    '--url',
    proxy.url,
    '-o',
    'json',
  ]);
  // All eight concurrent requests are now held.
  await expect.poll(() => proxy.sent('PUT').length, { timeout: 20_000 }).toBe(18);
  running.child.kill('SIGINT');
  await expect.poll(() => running.stderrSoFar(), { timeout: 20_000 }).toContain('Stopping');
  release();
  const result = await running.done;
  expect(result.code).toBe(130);
  const report = reportIn(result);
  expect(report).toMatchObject({
    ending: 'stopped',
    // The 19th was read and waited for a free slot.
    records: 19,
    stored: 18,
    failed: 0,
    unsettled: 1,
    settledUpTo: 18,
  });
  expect(result.stderr).toContain(
    `To resume: circlet import ${bucket} ${file} --key id --concurrency 8 --url ${proxy.url} -o json --skip 18\n`,
  );
  expect(await valueCount()).toBe(18);

  const skipping = await importFile(file, '--skip', '18', '-o', 'json');
  expect(reportIn(skipping)).toMatchObject({ ending: 'finished', records: 60, skipped: 18, stored: 42 });
  expect(await valueCount()).toBe(60);
  expect((await importFile(file)).code).toBe(0);
  expect(await valueCount()).toBe(60);
});

test('a second Ctrl-C ends an import without waiting', async () => {
  proxy.fault = () => silence;
  const hanging = startCli([
    'import',
    bucket,
    input('p.ndjson', people(2)),
    '--key',
    'id',
    '--url',
    proxy.url,
  ]);
  await expect.poll(() => proxy.sent('POST').length, { timeout: 20_000 }).toBe(1);
  hanging.child.kill('SIGINT');
  await expect.poll(() => hanging.stderrSoFar(), { timeout: 20_000 }).toContain('Stopping');
  // A signal within 250 ms of the first counts as the same Ctrl-C.
  await expect.poll(() => hanging.child.kill('SIGINT'), { timeout: 20_000 }).toBe(false);
  expect(await hanging.done).toMatchObject({ code: 130, stdout: Buffer.alloc(0) });
});

test('Ctrl-C stops an import from an idle pipe at once', async () => {
  const running = startCli(['import', bucket, '-', '--format', 'ndjson', '--key', 'id', '--url', proxy.url], {
    stdin: null,
  });
  running.child.stdin?.write('{"id":"p1"}\n');
  await expect.poll(() => proxy.forwarded, { timeout: 20_000 }).toBe(2);
  running.child.kill('SIGINT');
  const result = await running.done;
  expect(result.code).toBe(130);
  expect(result.stderr).toContain(`To resume (give it the same input): circlet import ${bucket} - `);
});

test('records that await a retry at SIGTERM count as neither stored nor failed', async () => {
  proxy.fault = ({ path }) => (path.endsWith('/p1') ? busyFor(60) : undefined);
  const running = startCli([
    'import',
    bucket,
    input('p.ndjson', people(5)),
    '--key',
    'id',
    '--url',
    proxy.url,
    ...ONE_PER_REQUEST,
    '-o',
    'json',
  ]);
  await expect.poll(() => proxy.sent('PUT').length, { timeout: 20_000 }).toBe(5);
  await expect.poll(() => proxy.forwarded, { timeout: 20_000 }).toBe(5);
  running.child.kill('SIGTERM');
  const result = await running.done;
  expect(result.code).toBe(143);
  expect(reportIn(result)).toMatchObject({ ending: 'stopped', records: 5, failed: 0, settledUpTo: 1 });
  expect(result.stderr).toContain('--skip 1\n');
});

test('an invalid option that affects all records ends the import at once', async () => {
  const result = await importFile(input('people.ndjson', people(200)), '--w', '9');
  expect(result.code).toBe(2);
  expect(result.stderr).toMatch(/invalid_parameter \(400, w\): .* Nothing was written\./);
  expect(proxy.sent('PUT').length).toBeLessThanOrEqual(64);
});

test('an import spreads over two coordinators, and survives the loss of one', async () => {
  const other = await proxyTo(cluster.url);
  let both = false;
  proxy.fault = () => {
    if (proxy.sent('PUT').length < 10 || other.sent('PUT').length < 8) return undefined;
    both = true;
    return drop;
  };
  const file = input('people.ndjson', people(60));
  const result = await callCli([
    'import',
    bucket,
    file,
    '--key',
    'id',
    '--url',
    `${proxy.url},${other.url}`,
    '-o',
    'json',
    '--concurrency',
    '4',
  ]);
  expect(result.code).toBe(0);
  expect(both).toBe(true);
  expect(reportIn(result)).toMatchObject({ stored: 60, failed: 0, retries: 0 });
  expect(other.forwarded).toBeGreaterThan(40);
  expect(await valueCount()).toBe(60);
});

test.each([
  [['b', '/no/such.csv', '--key', 'id'], 1, 'cannot read /no/such.csv: no such file or directory.'],
  [['b', '/tmp', '--key', 'id', '--format', 'csv'], 1, 'cannot read /tmp: it is a directory.'],
  [
    ['b', '-', '--key', 'id', '--format', 'csv'],
    1,
    'cannot import -: it is empty, and its first line should name the columns.',
  ],
  [
    ['b', 'f.csv', '--key', 'id', '--errors', './f.csv'],
    2,
    '--errors would overwrite the input. Name another file.',
  ],
  [['', 'f.csv', '--key', 'id'], 2, 'the bucket is empty. Give another.'],
  [['b', 'f.csv'], 2, "required option '--key <field>' not specified (see --help)"],
])('import %j fails with the reason', async (args, code, message) => {
  const result = await callCli(['import', ...args]);
  expect(result.code).toEqual(code);
  expect(result.stderr).toBe(`circlet: ${message}\n`);
});

test('import advises correcting the input when every failed record is malformed', async () => {
  const result = await importFile(input('bad.ndjson', ['{"id":"a"}', '{"id":"b" "x"}']));
  expect(result.code).toBe(1);
  expect(result.stderr).toContain('1 record of ');
  expect(result.stderr).toContain(' failed. Correct them and run the import again: ');
});

test('import --errors refuses a link to the input file', async () => {
  const file = input('people.ndjson', people(3));
  symlinkSync(file, join(folder, 'link.ndjson'));
  const result = await importFile(file, '--errors', join(folder, 'link.ndjson'));
  expect(result.code).toBe(2);
  expect(result.stderr).toBe('circlet: --errors would overwrite the input. Name another file.\n');
  expect(readFileSync(file, 'utf8').split('\n').length).toBe(4);
});

test('an import of no records warns', async () => {
  const result = await importFile(input('empty.ndjson', []), '-o', 'json');
  expect(reportIn(result)).toMatchObject({ records: 0, stored: 0, failed: 0 });
  expect(result.code).toBe(0);
  expect(result.stderr).toBe('circlet: the input holds no records, so nothing was imported.\n');
});

const fromStdin = () => ['import', bucket, '-', '--format', 'csv', '--key', 'id', '--url', proxy.url];

test('import of truncated gzip data from stdin stores only the complete rows, and fails', async () => {
  const compressed = gzipSync(Buffer.from('id;price\r\n1;5 \u0080\r\n2;1000\r\n', 'latin1'), { level: 0 });
  const result = await callCli([...fromStdin(), '--value', 'price', '--encoding', 'windows-1252'], {
    stdin: compressed.subarray(0, -12),
  });
  expect(result.code).toBe(1);
  expect(result.stderr).toContain('Took ";" as the separator.');
  expect(result.stderr).toContain('its gzip data is cut off');
  expect(await stored()).toEqual(new Map([['1', [Buffer.from('5 €')]]]));
});

test('import refuses a pipe in an unnamed encoding without waiting for its end', async () => {
  const { child, done } = startCli(fromStdin(), { stdin: null });
  child.stdin?.write(gzipSync(Buffer.from('id,name\n1,Zürich\n', 'latin1')));
  expect(await done).toMatchObject({ code: 1, stderr: expect.stringContaining('--encoding windows-1252') });
  expect(await stored()).toEqual(new Map());
});

test.each([
  ['an exported line without a value', '--format ndjson', '{"key":"17","contentType":"text/plain"}'],
  [
    'an exported line that is not UTF-8',
    '--format ndjson --encoding utf-8',
    '{"atomicKey":"17","value":["\xff"]}',
  ],
  ['a JSON record', '--format ndjson --key id --value v', '{"id":17}'],
  ['a member of a map', '--format map --value v', '{"17":{}}'],
  ['a CSV row', '--format csv --key id', 'id,v\n1,a\n17,a,b'],
  ['a refused record', '--format ndjson --key id', `{"id":17,"v":"${'x'.repeat(VALUE_BYTES_MAX)}"}`],
])('import names the key of %s', async (_, options, text) => {
  const stdin = Buffer.from(`${text}\n`, 'latin1');
  expect(
    await callCli(['import', bucket, '-', '--url', proxy.url, ...options.split(' ')], { stdin }),
  ).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('The key is "17".'),
  });
});
