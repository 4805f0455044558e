import type { BatchAnswer, KeyPage } from '@circlet/shared/api/objects.ts';
import { connect, type RawClient } from '@circlet/client/index.ts';
import { edit, type Fault, loseResponse } from '@circlet/cluster/testing/fault-proxy.ts';
import { expect, test } from 'vitest';
import { type CliResult, jsonOf, runCli, startCli } from '../../testing/cli.ts';
import {
  bucket,
  cluster,
  problem,
  problemBody,
  proxy,
  stored,
  texts,
  useCluster,
} from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();

const client = (): RawClient => connect({ url: cluster.url, w: 'all' }).raw;
const commandOf = (args: readonly string[]): string[] => ['delete', bucket, '--url', proxy.url, ...args];
const remove = async (...args: string[]): Promise<CliResult> => await callCli(commandOf(args));
const left = async (): Promise<string[]> => [...(await stored()).keys()];

async function fill(...keys: string[]): Promise<void> {
  await client().batch(keys.map((key) => ({ op: 'put', bucket, key, value: 'old' })));
}

/** Ends a page after its first key. */
const firstKeyOnly = edit<KeyPage>((page) => {
  const objects = page.objects?.slice(0, 1) ?? [];
  return { ...page, objects, cursor: Buffer.from(`${objects[0]?.key}\0`).toString('base64url') };
});

// The requests of a small bulk delete are, in order: the count, the listing with contexts, and the batch.

test('delete --prefix prints the count and deletes the matching keys, including their siblings', async () => {
  await fill('a b', 'a b\n1', 'a b/2', 'a b/2', 'a c', 'a');
  expect(await remove('--prefix', 'a b', '--yes')).toEqual({
    code: 0,
    stdout: Buffer.from('deleted 3 keys\n'),
    stderr: `${bucket} has 3 keys with the prefix 'a b'.\n`,
  });
  expect(await left()).toEqual(['a', 'a c']);
  const ordinary = proxy.seen.filter(({ path }) => !path.startsWith('/v1/atomic/'));
  expect(ordinary.map(({ query }) => query.get('r'))).toEqual(['quorum', 'quorum', 'quorum']);
});

test('delete --all empties a bucket of several pages, and no other bucket', async () => {
  await fill('a', 'b', 'c');
  await client().put(`${bucket}x`, 'a', 'other');
  proxy.next(undefined, firstKeyOnly);
  const result = await remove('--all', '--yes', '-o', 'json');
  expect(result.code).toBe(0);
  expect(jsonOf(result)).toEqual({ bucket, prefix: null, counted: 3, deleted: 3, failed: 0, complete: true });
  expect(await left()).toEqual([]);
  expect((await stored(`${bucket}x`)).size).toBe(1);
});

test('a bulk delete that finds no key succeeds without a confirmation', async () => {
  expect(await remove('--all')).toMatchObject({ code: 0, stdout: Buffer.from('deleted 0 keys\n') });
});

test.each([
  [['--prefix', '', '--yes'], 'give --all'],
  [['--prefix', '--yes'], 'give --all'],
  [['--prefix', 'a', '--prefix', 'b', '--yes'], 'given twice'],
  [['--yes'], 'Give a key, --prefix TEXT or --all'],
  [['k', '--all', '--yes'], 'exclude each other'],
  [['--prefix', 'k', '--all', '--yes'], 'exclude each other'],
  [['k', '--yes'], '--yes is for --prefix and --all'],
  [['--all', '--yes', '--context', 'c'], 'are for one key'],
])('delete %j is refused before any request', async (args, message) => {
  const result = await remove(...args);
  expect(result.code).toBe(2);
  expect(proxy.seen).toEqual([]);
  expect(result.stderr).toContain(message);
});

const AS_TERMINAL = ['--import', 'data:text/javascript,process.stdin.isTTY=process.stderr.isTTY=true'];

test.each([
  ['y on a terminal deletes the keys', AS_TERMINAL, 'y\n', 0, [], '[y/N]'],
  ['an empty line on a terminal deletes nothing', AS_TERMINAL, '\n', 2, ['k'], 'nothing was deleted'],
  ['y from a pipe deletes nothing', [], 'y\n', 2, ['k'], 'Give --yes'],
])('in a bulk delete without --yes, %s', async (_, nodeArgs, stdin, code, remaining, message) => {
  await fill('k');
  const result = await runCli(commandOf(['--all']), { nodeArgs, stdin });
  expect(result.code).toEqual(code);
  expect(await left()).toEqual(remaining);
  expect(result.stderr).toContain(`${bucket} has 1 key.`);
  expect(result.stderr).toContain(message);
});

test('a write after the listing survives a bulk delete, even when the delete is retried', async () => {
  await fill('a', 'b');
  const writeThenDrop: Fault = async (forward) => {
    await client().put(bucket, 'a', 'new');
    return await loseResponse(forward);
  };
  proxy.next(undefined, undefined, writeThenDrop, problem('overloaded'));
  expect((await remove('--all', '--yes')).code).toBe(0);
  expect(await left()).toEqual(['a']);
  expect(await texts('a')).toEqual(['new']);
});

test('a bulk delete goes on until the siblings that the listing omitted are gone too', async () => {
  await fill('k');
  const omitOne: Fault = async (forward) => {
    const reply = await edit<KeyPage>((page) => ({
      ...page,
      objects: page.objects?.map((object) => ({ ...object, siblingsOmitted: 1 })),
    }))(forward);
    await fill('k');
    return reply;
  };
  proxy.next(undefined, omitOne);
  expect((await remove('--all', '--yes')).code).toBe(0);
  expect(await left()).toEqual([]);
});

test('a bulk delete retries only the deletes that failed transiently', async () => {
  await fill('a', 'b');
  const busy = { status: 429, problem: problemBody('overloaded') };
  proxy.next(
    undefined,
    undefined,
    edit<BatchAnswer>(({ results }) => ({ results: results.with(1, busy) })),
  );
  expect(await remove('--all', '--yes')).toMatchObject({ code: 0, stdout: Buffer.from('deleted 2 keys\n') });
  expect(proxy.calls()[3]?.[1]).toMatchObject({ operations: [{ key: 'b' }] });
});

test('a bulk delete with an incomplete listing deletes the listed keys and exits with 5', async () => {
  await fill('a');
  proxy.fault = ({ method }) =>
    method === 'GET' ? edit<KeyPage>((page) => ({ ...page, complete: false, missing: [7] })) : undefined;
  const result = await remove('--retry-for', '0s', '--all', '--yes', '-o', 'json');
  expect(result.code).toBe(5);
  expect(jsonOf(result)).toMatchObject({ deleted: 1, complete: false });
  expect(result.stderr).toMatch(/has at least 1 key\.\n.*keys may be missing/);
});

test('a bulk delete names the key that the cluster refuses, goes on, and exits 1', async () => {
  await fill('a', 'b');
  const refuse = edit<BatchAnswer>(() => ({ results: [{ status: 403, problem: problemBody('forbidden') }] }));
  proxy.next(undefined, firstKeyOnly, refuse);
  const result = await remove('--all', '--yes');
  expect(result.code).toBe(1);
  expect(result.stdout.toString()).toBe('deleted 1 key, 1 failed\n');
  expect(result.stderr).toContain(`cannot delete ${bucket}/a: forbidden`);
});

test.each([
  ['a batch', [undefined, firstKeyOnly], { deleted: 0, failed: 1 }],
  ['the listing', [undefined, firstKeyOnly, undefined], { deleted: 1, failed: 0 }],
])('a bulk delete stops and reports how far it got when %s keeps failing', async (_, before, report) => {
  await fill('a', 'b');
  proxy.next(...before, problem('overloaded'));
  const result = await remove('--all', '--yes', '--retry-for', '0s', '-o', 'json');
  expect(result.code).toBe(5);
  expect(jsonOf(result)).toMatchObject({ ...report, complete: false });
  expect(result.stderr).toContain(`deleted ${report.deleted} of the 2 keys counted.`);
});

test('Ctrl-C lets a bulk delete finish its page, and reports how far it got', async () => {
  await fill('a', 'b', 'c');
  const interrupt: Fault = async (forward) => {
    running.child.kill('SIGINT');
    await expect.poll(() => running.stderrSoFar(), { timeout: 20_000 }).toContain('interrupted');
    return await forward();
  };
  proxy.next(undefined, firstKeyOnly, interrupt);
  const running = startCli(commandOf(['--all', '--yes']));
  const result = await running.done;
  expect(result.code).toBe(130);
  expect(await left()).toEqual(['b', 'c']);
  expect(result.stderr).toContain('deleted 1 of the 3 keys counted.');
});
