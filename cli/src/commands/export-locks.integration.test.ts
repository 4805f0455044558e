import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@circlet/client/index.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { jsonOf } from '../../testing/cli.ts';
import { bucket, cluster, proxy, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();

const circlet = connect({ url: cluster.url });
const { raw } = circlet;
let file: string;
beforeEach(() => {
  file = join(temporaryFolder(), 'export.ndjson');
});

const run = (...args: string[]) => callCli([...args, '--url', proxy.url]);
const keys = () => circlet.atomic(bucket);
const writeLines = (...lines: object[]) =>
  writeFileSync(file, lines.map((line) => `${JSON.stringify(line)}\n`).join(''));
const line = (atomicKey: string, value: unknown, fields = {}) => ({
  atomicKey,
  contentType: 'application/json',
  value,
  ...fields,
});

async function acquire(key: string, options = {}) {
  const lock = await keys().lock(key, { ttlSeconds: 600, waitMs: 0, ...options });
  onTestFinished(async () => void (await lock.release()));
  return lock;
}

/** Digits 17 to 21 are the TTL of a handover, which the client of store format 8 set to its whole lease. */
const HOLDER = { holder: '9f3c1b7a5d2e8046000037be41c09a5d' };
const HOLDER_FOR_600_SECONDS = { holder: '9f3c1b7a5d2e8046002587be41c09a5d' };
const GRANTED = [
  line('new', HOLDER, { ttlSeconds: 600, meta: { token: 'revision' } }),
  line('renewed', HOLDER, { ttlSeconds: 600, meta: { token: '7' } }),
  line('with a value', HOLDER, { ttlSeconds: 600, meta: { token: '7', value: '0:YQ==' } }),
];

test.each([[false], [true]])('an export leaves out locks and counts them (--all: %s)', async (all) => {
  await keys().set('tea', 10);
  await acquire('new');
  await (await acquire('renewed', { value: 'a' })).renew();
  const { code, stdout, stderr } = await run('export', all ? '--all' : bucket);
  expect(code).toBe(0);
  expect(stdout.toString()).toContain('"tea"');
  expect(stdout.toString()).not.toContain('holder');
  expect(stderr).toContain('left out 2 locks');
});

test.each([[[]], [['--replace']], [['--if-absent']], [['--restart-ttls', '--batch', '10']], [['--atomic']]])(
  'an import with %j leaves out the locks of an earlier export, and counts them',
  async (options) => {
    writeLines(...GRANTED, line('tea', 10));
    const present = await acquire('renewed');
    const result = await run('import', bucket, file, ...options, '-o', 'json');
    expect(result).toMatchObject({ code: 0, stderr: expect.stringContaining('left out 3 locks') });
    expect(jsonOf(result)).toMatchObject({ records: 4, stored: 1, locks: 3, settledUpTo: 4 });
    expect((await keys().holder('renewed'))?.token).toBe(present.token);
    expect((await raw.keyPage(bucket, { atomic: true })).keys).toEqual(['renewed', 'tea']);
  },
);

test('a lock without a token leaves the present holder alone, and gets a higher token where there is none', async () => {
  writeLines(line('k', HOLDER_FOR_600_SECONDS, { ttlSeconds: 600, revision: '7' }));
  const present = await acquire('k');
  const result = await run('import', bucket, file, '--replace');
  expect(result.code).toBe(0);
  expect(result.stdout.toString()).toMatch(/locks +1 left out/);
  expect((await keys().holder('k'))?.token).toBe(present.token);
  await present.release();
  await run('import', bucket, file, '--replace');
  expect((await keys().holder('k'))?.token).toBeGreaterThan(present.token);
});

test('values that only look like locks are exported, imported and replaced', async () => {
  const holder = JSON.stringify({ holder: '0123456789abcdef0123456789abcdef' });
  const token = { token: '7' };
  const alike = {
    'no metadata': [holder, { ttlSeconds: 600 }],
    'no expiry': [holder, { meta: token }],
    'other token': [holder, { ttlSeconds: 600, meta: { token: 'abc' } }],
    'more metadata': [holder, { ttlSeconds: 600, meta: { ...token, by: 'me' } }],
    'other type': [holder, { ttlSeconds: 600, meta: token, contentType: 'text/plain' }],
    'other holder': ['{"holder":"Ada"}', { ttlSeconds: 600, meta: token }],
    ordinary: [holder, { ttlSeconds: 600, meta: token, atomic: false }],
  } as const;
  for (const [key, [value, options]] of Object.entries(alike))
    await raw.put(bucket, key, value, { atomic: true, contentType: 'application/json', ...options });
  expect((await run('export', bucket, '--file', file)).stderr).toBe('exported 7 keys (6 atomic)\n');
  for (const target of [`${bucket}-copy`, bucket]) {
    const result = await run('import', target, file, '--replace', '-o', 'json');
    expect(jsonOf(result)).toMatchObject({ stored: 7, locks: 0, failed: 0 });
  }
});

const asEarlierClient = (value: object) => () => keys().set('k', value, { ttlSeconds: 600 });

test.each([
  ['a coordinator', () => acquire('k')],
  ['a client of 0.2.0', asEarlierClient(HOLDER)],
  ['a client of 0.1.0', asEarlierClient(HOLDER_FOR_600_SECONDS)],
])('data does not overwrite the lock of %s', async (_, take) => {
  writeLines(line('k', 10));
  await take();
  const before = await keys().getEntry('k');
  for (const options of [[], ['--replace']]) {
    const result = await run('import', bucket, file, ...options, '-o', 'json');
    expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining('is held as a lock now') });
    expect(jsonOf(result)).toMatchObject({ failures: { locked: 1 } });
  }
  expect((await keys().getEntry('k'))?.revision).toBe(before?.revision);
});

/** Runs the action after each of the import's reads of the key, before the import sees the response. */
function afterReads(action: () => Promise<unknown>, times = Number.POSITIVE_INFINITY) {
  let left = times;
  proxy.fault = ({ method, path }) =>
    method === 'GET' && path.startsWith('/v1/atomic/') && left-- > 0
      ? async (forward) => {
          const reply = await forward();
          await action();
          return reply;
        }
      : undefined;
}

test.each([[false], [true]])(
  '--replace spares a lock that is acquired after its read (the key had a value: %s)',
  async (hadValue) => {
    writeLines(line('k', 10, { ttlSeconds: 600 }));
    if (hadValue) await keys().set('k', 1);
    afterReads(
      () =>
        keys()
          .delete('k')
          .then(() => acquire('k')),
      1,
    );
    const result = await run('import', bucket, file, '--replace', '-o', 'json');
    expect(jsonOf(result)).toMatchObject({ failures: { locked: 1 } });
    expect(await keys().holder('k')).toBeDefined();
  },
);

test('--replace overwrites a counter that changes after every read', async () => {
  writeLines(line('k', 100));
  afterReads(() => keys().increment('k'));
  expect((await run('import', bucket, file, '--replace')).code).toBe(0);
  expect(await keys().get('k')).toBe(100);
});
