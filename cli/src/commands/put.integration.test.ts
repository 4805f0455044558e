import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  afterForwarding,
  drop,
  type Fault,
  loseResponse,
  respond,
  silence,
  withHeaders,
} from '@circlet/cluster/testing/fault-proxy.ts';
import { VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, test } from 'vitest';
import { type CliResult, jsonOf, startCli } from '../../testing/cli.ts';
import {
  bucket,
  cluster,
  problem,
  proxy,
  texts,
  useCluster,
  valueCount,
  values,
} from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();

const timedOut = afterForwarding(problem('timeout', { outcome: 'unknown' }));

async function put(args: readonly string[], stdin?: Buffer): Promise<CliResult> {
  return await callCli(['put', '--url', proxy.url, ...args], { stdin });
}

const binary = Buffer.from([0, 255, 10, 13, 10, 128]);

test('put stores a value from the command line and prints nothing', async () => {
  expect(await put([bucket, 'k', 'Grüezi'])).toEqual({ code: 0, stdout: Buffer.alloc(0), stderr: '' });
  expect(await values('k')).toEqual([Buffer.from('Grüezi')]);
  expect(proxy.seen[0]?.headers['content-type']).toBe('application/octet-stream');
});

test('put stores a value from stdin or a file byte for byte', async () => {
  const folder = temporaryFolder();
  const file = join(folder, 'value');
  writeFileSync(file, binary);
  expect((await put([bucket, 'stdin', '-'], binary)).code).toBe(0);
  expect((await put([bucket, 'file', '--file', file])).code).toBe(0);
  expect((await put([bucket, 'empty', '-'], Buffer.alloc(0))).code).toBe(0);
  expect(await values('stdin')).toEqual([binary]);
  expect(await values('file')).toEqual([binary]);
  expect(await values('empty')).toEqual([Buffer.alloc(0)]);
});

test('put accepts a value that looks like an option after --', async () => {
  expect((await put([bucket, 'k', '--', '-5'])).code).toBe(0);
  expect(await values('k')).toEqual([Buffer.from('-5')]);
});

test('put --ttl sends the TTL in seconds, and requires a unit', async () => {
  expect((await put([bucket, 'k', 'v', '--ttl', '15m'])).code).toBe(0);
  expect(proxy.seen[0]?.headers['circlet-ttl']).toBe('900');
  const refused = await put([bucket, 'k', 'v', '--ttl', '900']);
  expect(refused.code).toBe(2);
  expect(refused.stderr).toContain('whole seconds with a unit');
});

test('put sends the type, metadata and context, and -o json returns the next context', async () => {
  const first = await put([
    bucket,
    'k',
    'one',
    '-o',
    'json',
    '--content-type',
    'text/plain',
    '--meta',
    'colour=dark red',
    '--meta',
    'Size=',
  ]);
  expect(proxy.seen[0]?.headers).toMatchObject({
    'content-type': 'text/plain',
    'circlet-meta-colour': 'dark red',
    'circlet-meta-size': '',
  });
  const document: { context: string; etag: string } = JSON.parse(first.stdout.toString());
  expect(document).toEqual({
    bucket,
    key: 'k',
    context: expect.any(String),
    etag: expect.any(String),
    idempotencyKey: expect.any(String),
  });
  const { context, etag } = document;
  expect((await put([bucket, 'k', 'two', '--context', context])).code).toBe(0);
  expect(await values('k')).toEqual([Buffer.from('two')]);
  expect(await put([bucket, 'k', 'three', '--context', context, '--if-match', etag])).toEqual({
    code: 7,
    stdout: Buffer.alloc(0),
    stderr: expect.stringMatching(
      /^circlet: cannot write b\d+\/k: precondition_failed \(412\): .* \[trace \w{32}\]\n$/,
    ),
  });
});

test('put reports after a 429 that nothing was written, and with --retry-for stores the value once', async () => {
  const busy = problem('overloaded', { outcome: 'none' });
  proxy.next(busy, busy);
  const result = await put([bucket, 'k', 'v']);
  expect(result.code).toBe(5);
  expect(result.stderr).toMatch(
    /^circlet: cannot write b\d+\/k: overloaded \(429\).* Nothing was written\. .*\n$/,
  );
  expect((await put([bucket, 'k', 'v', '--retry-for', '30s'])).code).toBe(0);
  expect(proxy.sent('PUT')).toHaveLength(3);
  expect(await valueCount()).toBe(1);
});

test('put reports an unknown outcome, and the suggested repeat stores the value only once', async () => {
  proxy.next(timedOut);
  const result = await put([bucket, 'k', 'v']);
  expect(result.code).toBe(5);
  expect(result.stderr).toMatch(
    /The write may have happened, or appear later\. Run it again with --idempotency-key \S+: all repeats count as one write/,
  );
  const key = /--idempotency-key ([\w-]+)/.exec(result.stderr)?.[1] ?? '';
  expect((await put([bucket, 'k', 'v', '--idempotency-key', key])).code).toBe(0);
  expect(proxy.sent('PUT')).toHaveLength(2);
  expect(await valueCount()).toBe(1);
  // The same holds for a retry within one run.
  proxy.next(timedOut);
  expect((await put([bucket, 'l', 'v', '--retry-for', '30s'])).code).toBe(0);
  expect(proxy.sent('PUT')).toHaveLength(4);
  expect(await valueCount()).toBe(2);
});

test('a refusal by the second coordinator does not hide that the first may have stored the value', async () => {
  proxy.next(loseResponse, problem('overloaded', { outcome: 'none' }));
  const result = await put([bucket, 'k', 'v', '--url', `${proxy.url}/second`]);
  expect(result.code).toBe(5);
  expect(await texts('k')).toEqual(['v']);
  expect(result.stderr).toContain('The write may have happened');
});

test('put --no-idempotency-key sends no key, and does not retry after an unknown outcome', async () => {
  proxy.fault = () => timedOut;
  const result = await put([bucket, 'k', 'v', '--no-idempotency-key', '--retry-for', '5s']);
  expect(result.code).toBe(5);
  expect(proxy.sent('PUT').map(({ headers }) => headers['idempotency-key'])).toEqual([undefined]);
  expect(result.stderr).toContain('running it again is a second write');
});

test('put --sequence is sent with its --idempotency-key, and refused without one', async () => {
  expect((await put([bucket, 'k', 'v', '--idempotency-key', 'job', '--sequence', '7'])).code).toBe(0);
  const result = await put([bucket, 'k', 'v', '--sequence', '8']);
  expect(result.code).toBe(2);
  expect(result.stderr).toContain('--sequence needs --idempotency-key');
  expect(proxy.sent('PUT')).toMatchObject([
    { headers: { 'idempotency-key': 'job', 'circlet-sequence': '7' } },
  ]);
});

test('Ctrl-C during a put warns that the write may have happened', async () => {
  proxy.next(silence);
  const running = startCli(['put', '--url', proxy.url, bucket, 'k', 'v']);
  await expect.poll(() => proxy.seen.length, { timeout: 20_000 }).toBe(1);
  running.child.kill('SIGINT');
  const result = await running.done;
  expect(result.code).toBe(130);
  expect(result.stderr).toMatch(
    /^circlet: interrupted\. The write may have happened, or appear later\. .*--idempotency-key/,
  );
});

test.each([
  ['unknown', 5, 'The write may have happened, or appear later.'],
  ['none', 1, 'Nothing was written.'],
] as const)(
  'put that gets an internal error with the outcome %s exits with %i',
  async (outcome, code, message) => {
    proxy.next(problem('internal', { outcome }));
    const result = await put([bucket, 'k', 'v']);
    expect(result.code).toBe(code);
    expect(result.stderr).toContain(message);
  },
);

test('put still reports an unknown outcome when a later attempt fails its condition', async () => {
  await put([bucket, 'k', 'existing', '--atomic']);
  proxy.next(drop);
  const result = await put([bucket, 'k', 'v', '--atomic', '--if-absent', '--retry-for', '30s']);
  expect(result.code).toBe(5);
  expect(result.stderr).toContain(
    'The write may have happened, or appear later. A read does not rule that out.',
  );
});

test('a retried put --if-absent does not fail on its own first attempt', async () => {
  proxy.next(loseResponse);
  const result = await put([bucket, 'k', 'v', '--atomic', '--if-absent', '--retry-for', '30s']);
  expect(result.code).toBe(0);
  expect(proxy.sent('PUT')).toHaveLength(2);
});

test('the same idempotency key with another value is refused', async () => {
  expect((await put([bucket, 'k', 'one', '--idempotency-key', 'i'])).code).toBe(0);
  const result = await put([bucket, 'k', 'two', '--idempotency-key', 'i']);
  expect(result.code).toBe(1);
  expect(result.stderr).toMatch(/idempotency_mismatch \(422\).*; nothing was written\./);
});

test('put reports in one line that the cluster refused a value over the limit', async () => {
  const result = await put([bucket, 'k', '-'], Buffer.alloc(VALUE_BYTES_MAX + 1));
  expect(result.code).toBe(1);
  expect(result.stderr).toEqual(
    expect.stringMatching(
      /^circlet: cannot write b\d+\/k: value_too_large \(413\): The body is larger than 524288 bytes, .* Nothing was written\. \[trace \w{32}\]\n$/,
    ),
  );
});

test('put with the context of another key is refused', async () => {
  const { context }: { context: string } = JSON.parse(
    String((await put([bucket, 'k', 'v', '-o', 'json'])).stdout),
  );
  const result = await put([bucket, 'other', 'v', '--context', context]);
  expect(result.code).toBe(2);
  expect(result.stderr).toMatch(/invalid_context \(400, forged\): .* another key .* Nothing was written\./);
});

test.each([
  [['b', 'k'], 'no value. Give VALUE, --file FILE, or - to read standard input.'],
  [['b', 'k', 'v', '--file', 'x'], 'VALUE and --file exclude each other. Give one.'],
  [['b', '..', 'v'], 'the key is "..", which a path cannot carry. Give another.'],
  [['', 'k', 'v'], 'the bucket is empty. Give another.'],
  [
    ['b', 'k', 'v', '--if-absent', '--if-match', '"e"'],
    '--if-absent and --if-match exclude each other. Give one.',
  ],
  [
    ['b', 'k', 'v', '--if-match', '*'],
    '--if-match without --context needs --atomic, because two writers of an ordinary key could both pass.',
  ],
  [
    ['b', 'k', 'v', '--if-absent'],
    '--if-absent needs --atomic, because two writers of an ordinary key could both pass.',
  ],
  [
    ['b', 'k', 'v', '--replace', '--context', 'c'],
    '--replace cannot be combined with --context, which replaces only the values that the context covers. Give one.',
  ],
  [
    ['b', 'k', 'v', '--replace', '--if-absent'],
    '--replace cannot be combined with --if-absent, which replaces nothing. Give one.',
  ],
  [
    ['b', 'k', 'v', '--replace', '--if-match', '*'],
    '--replace cannot be combined with --if-match, which replaces only the value that it names. Give one.',
  ],
  [
    ['b', 'k', 'v', '--replace', '--idempotency-key', 'i'],
    '--replace cannot be combined with --idempotency-key: each run reads a new context, so a second run is a different write. Give one.',
  ],
])('put %j is a usage error', async (args, message) => {
  expect(await put(args)).toEqual({ code: 2, stdout: Buffer.alloc(0), stderr: `circlet: ${message}\n` });
  expect(proxy.seen).toEqual([]);
});

test('put --replace creates a key, and replaces one value, siblings or a tombstone', async () => {
  const replace = async (value: string): Promise<unknown[]> => {
    const result = await put([bucket, 'k', value, '--replace']);
    return [result.code, result.stderr, await texts('k')];
  };
  expect(await replace('one')).toEqual([0, '', ['one']]);
  expect(await replace('two')).toEqual([0, '', ['two']]);
  await put([bucket, 'k', 'beside']);
  expect(await replace('three')).toEqual([0, '', ['three']]);
  await callCli(['delete', '--url', proxy.url, bucket, 'k']);
  await put([bucket, 'k', 'four', '--replace']);
  expect(await callCli(['get', '--url', proxy.url, bucket, 'k'])).toMatchObject({
    code: 0,
    stdout: Buffer.from('four'),
  });
});

test.each([
  { ownersDown: true as const, code: 0 },
  { ownersDown: undefined, code: 5 },
])(
  'put --replace exits with $code if its read fails with ownersDown $ownersDown',
  async ({ ownersDown, code }) => {
    proxy.failNext('GET', problem('quorum_unavailable', { need: 2, got: 1, ownersDown }));
    expect((await put([bucket, 'k', 'v', '--replace'])).code).toBe(code);
  },
);

test('put --replace repeats while siblings are omitted, and succeeds only when none remain', async () => {
  const omitOne: Fault = async (forward) => {
    const reply = await withHeaders({ 'circlet-siblings-omitted': '1' })(forward);
    await fetch(`${cluster.url}/v1/kv/${bucket}/k`, { method: 'PUT', body: 'omitted' });
    return reply;
  };
  for (const value of ['a', 'b']) await put([bucket, 'k', value]);
  proxy.next(omitOne, undefined, drop);
  const broken = await put([bucket, 'k', 'new', '--replace']);
  expect(broken.code).toBe(5);
  expect(await texts('k')).toEqual(['new', 'omitted']);
  expect(broken.stderr).toMatch(/k has the new value, but 1 older value may remain\. Run it again\./);
  proxy.next(omitOne);
  expect(await put([bucket, 'k', 'newer', '--replace'])).toMatchObject({ code: 0, stderr: '' });
  expect(await texts('k')).toEqual(['newer']);
});

test('put --replace writes nothing when its read fails', async () => {
  proxy.next(problem('quorum_unavailable'));
  const result = await put([bucket, 'k', 'v', '--replace']);
  expect(result.code).toBe(5);
  expect(proxy.sent('PUT')).toEqual([]);
  expect(result.stderr).toContain(`cannot read ${bucket}/k to replace it: quorum_unavailable (503)`);
});

test('put --replace writes nothing when its read returns no context', async () => {
  proxy.next(respond(200, 'old', { 'circlet-trace-id': 'feed' }));
  const result = await put([bucket, 'k', 'v', '--replace']);
  expect(result.code).toBe(1);
  expect(result.stderr).toContain('no context');
  expect(proxy.sent('PUT')).toEqual([]);
});

test('put --replace retries a lost response as the same write, without reading again', async () => {
  await put([bucket, 'k', 'old']);
  proxy.next(undefined, loseResponse);
  expect((await put([bucket, 'k', 'new', '--replace', '--retry-for', '30s'])).code).toBe(0);
  const ordinary = proxy.seen.filter(({ path }) => path.startsWith('/v1/kv/'));
  expect(ordinary.map(({ method }) => method)).toEqual(['PUT', 'GET', 'PUT', 'PUT']);
  expect(await texts('k')).toEqual(['new']);
});

test('put --file fails with the reason when the file cannot be read', async () => {
  const result = await put([bucket, 'k', '--file', '/no/such/file']);
  expect(result.code).toBe(1);
  expect(result.stderr).toBe('circlet: cannot read /no/such/file: no such file or directory.\n');
});

test('delete succeeds for an existing key and for a missing one', async () => {
  await put([bucket, 'k', 'v']);
  const first = await callCli(['delete', '--url', proxy.url, bucket, 'k', '-o', 'json']);
  expect(first.code).toBe(0);
  expect(jsonOf(first)).toEqual({
    bucket,
    key: 'k',
    context: expect.any(String),
    etag: null,
    idempotencyKey: null,
    existed: true,
  });
  expect(await values('k')).toEqual([]);
  expect(await callCli(['delete', '--url', proxy.url, bucket, 'nothing'])).toEqual({
    code: 0,
    stdout: Buffer.alloc(0),
    stderr: '',
  });
});

test('a delete with a context sends and prints a generated or given idempotency key', async () => {
  const { context }: { context: string } = JSON.parse(
    String((await put([bucket, 'k', 'one', '-o', 'json'])).stdout),
  );
  const remove = async (...args: string[]) =>
    await callCli(['delete', '--url', proxy.url, bucket, 'k', '--context', context, ...args]);
  const keys = () => proxy.sent('DELETE').map((each) => each.headers['idempotency-key']);
  const own = await remove('-o', 'json');
  const { idempotencyKey }: { idempotencyKey: string } = JSON.parse(String(own.stdout));
  await remove('--idempotency-key', 'mine');
  expect(keys()).toEqual([idempotencyKey, 'mine']);

  proxy.next(drop);
  const lost = await remove('--idempotency-key', 'again');
  expect(lost.code).toBe(5);
  expect(lost.stderr).toContain('Run it again with --idempotency-key again: ');
});

test('a delete without a context refuses an idempotency key, and can do without its own', async () => {
  await put([bucket, 'k', 'v']);
  await callCli(['delete', '--url', proxy.url, bucket, 'k', '--no-idempotency-key']);
  const deletes = proxy.seen.filter(({ method }) => method === 'DELETE');
  expect(deletes.map((each) => each.headers['idempotency-key'])).toEqual([undefined]);
  const refused = await callCli(['delete', '--url', proxy.url, bucket, 'k', '--idempotency-key', 'mine']);
  expect(refused.code).toBe(2);
  expect(refused.stderr).toBe(
    'circlet: --idempotency-key needs --context: a delete that may be repeated has to name what it deletes. Read the key first.\n',
  );
});

test('a delete with a context keeps the values that the context does not cover', async () => {
  const { context }: { context: string } = JSON.parse(
    String((await put([bucket, 'k', 'one', '-o', 'json'])).stdout),
  );
  await put([bucket, 'k', 'two']);
  expect((await callCli(['delete', '--url', proxy.url, bucket, 'k', '--context', context])).code).toBe(0);
  expect(await values('k')).toEqual([Buffer.from('two')]);
});
