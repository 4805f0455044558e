import { connect } from '@circlet/client/index.ts';
import { loseResponse } from '@circlet/cluster/testing/fault-proxy.ts';
import { describe, expect, test } from 'vitest';
import { type CliResult, jsonOf } from '../../testing/cli.ts';
import { bucket, cluster, problem, proxy, texts, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();

const run = (command: string, ...args: string[]): Promise<CliResult> =>
  callCli([...command.split(' '), bucket, ...args, '--url', proxy.url]);
const atomic = (command: string, ...args: string[]): Promise<CliResult> => run(command, ...args, '--atomic');
const outputOf = async (result: Promise<CliResult>): Promise<string> => (await result).stdout.toString();

describe('commands with --atomic', () => {
  test('put, get, ls and delete with --atomic leave the ordinary key of the same name alone', async () => {
    await run('put', 'k', 'ordinary');
    expect((await atomic('get', 'k')).code).toBe(3);
    await atomic('put', 'k', 'first');
    await atomic('put', 'only', 'x', '--replace');
    const written = jsonOf(await atomic('put', 'k', 'second', '--meta', 'a=b', '-o', 'json')) as {
      revision: string;
    };
    expect(written.revision).toMatch(/^\d+$/);
    expect(await outputOf(atomic('get', 'k'))).toBe('second');
    expect(jsonOf(await atomic('get', 'k', '-o', 'json'))).toMatchObject({
      revision: written.revision,
      siblings: [{ meta: { a: 'b' } }],
    });
    expect(await outputOf(atomic('ls'))).toBe('k\nonly\n');
    expect((await atomic('delete', 'k')).code).toBe(0);
    expect(await outputOf(atomic('ls'))).toBe('only\n');
    expect(await texts('k')).toEqual(['ordinary']);
  });

  test('a failed condition on an atomic key exits with 7 and changes nothing', async () => {
    const { etag } = jsonOf(await atomic('put', 'k', '1', '--if-absent', '-o', 'json')) as { etag: string };
    expect((await atomic('put', 'k', '2', '--if-absent')).code).toBe(7);
    expect((await atomic('put', 'k', '3', '--if-match', etag)).code).toBe(0);
    expect((await atomic('put', 'k', '4', '--if-match', etag)).code).toBe(7);
    expect((await atomic('delete', 'k', '--if-match', etag)).code).toBe(7);
    expect((await run('increment', 'k', '--if-match', etag)).code).toBe(7);
    expect(await outputOf(atomic('get', 'k'))).toBe('3');
    expect((await atomic('put', 'k', '5', '--if-match', '*')).code).toBe(0);
  });

  test('--if-match says how to write a revision if it gets a bare one', async () => {
    const { revision } = jsonOf(await atomic('put', 'k', '1', '-o', 'json')) as { revision: string };
    const putIf = (condition: string) => atomic('put', 'k', '2', '--if-match', condition);
    expect(await putIf(revision)).toMatchObject({
      code: 7,
      stderr: expect.stringContaining(`--if-match revision=${revision}`),
    });
    expect((await putIf('1234567890123456')).stderr).not.toContain('revision=');
    expect((await putIf(`revision=${revision}`)).code).toBe(0);
  });

  test('explain and locate with --atomic name the same vnode', async () => {
    const { vnode } = jsonOf(await atomic('locate', 'k', '-o', 'json')) as { vnode: number };
    expect(await outputOf(atomic('explain put', 'k', 'v'))).toMatch(
      new RegExp(`vnode ${vnode} [^]*propose[^]*vote`),
    );
    expect(jsonOf(await atomic('explain get', 'k', '-o', 'json'))).toMatchObject({ status: 200 });
  });

  test('a bulk delete warns of the atomic keys that it leaves, and deletes them with --atomic', async () => {
    for (const key of ['a1', 'a2', 'b']) await atomic('put', key, 'old');
    await run('put', 'a1', 'ordinary');
    expect((await run('delete', '--prefix', 'c', '--yes')).stderr).not.toContain('atomic');
    expect((await run('delete', '--prefix', 'b', '--yes')).stderr).toContain('atomic keys remain');
    const other = connect({ url: cluster.url }).atomic(bucket, { format: 'text' });
    proxy.fault = ({ path }) =>
      path === '/v1/batch' ? (forward) => other.set('a2', 'new').then(forward) : undefined;
    expect((await atomic('delete', '--prefix', 'a', '--yes')).code).toBe(0);
    expect(await outputOf(atomic('ls'))).toBe('a2\nb\n');
    expect(await texts('a1')).toEqual(['ordinary']);
  });

  test('a bulk delete of atomic keys that keeps failing exits with 5', async () => {
    await atomic('put', 'k', 'v');
    proxy.fault = ({ method }) => (method === 'DELETE' ? problem('quorum_unavailable') : undefined);
    const result = await atomic('delete', '--all', '--yes', '--retry-for', '0s', '-o', 'json');
    expect(result.code).toBe(5);
    expect(jsonOf(result)).toMatchObject({ deleted: 0, failed: 1 });
  });

  test.each([
    ['get', ['k', '--atomic', '--r', '1'], '--r'],
    ['put', ['k', 'v', '--atomic', '--context', 'x'], '--context'],
    ['delete', ['k', '--if-match', 'x'], '--if-match needs --atomic'],
    ['increment', ['k', '1.5'], 'whole number'],
    ['increment', ['k', '9007199254740992'], 'whole number'],
    ['patch', ['k'], 'no operations'],
    ['patch', ['k', '[{'], 'not valid JSON'],
    ['patch', ['k', '{"op":"unset"}'], 'array of objects'],
  ])('%s %j is a usage error that names its cause', async (command, args, text) => {
    expect(await run(command, ...args)).toMatchObject({ code: 2, stderr: expect.stringContaining(text) });
    expect(proxy.seen).toEqual([]);
  });
});

describe('increment and patch', () => {
  test('increment prints the sum, exits with 7 beyond a bound and with 1 for a value that is no counter', async () => {
    const path = ['--path', 'stock', '--path', 'tea'];
    expect(await outputOf(run('increment', 'k', ...path))).toBe('1\n');
    expect(await outputOf(run('increment', 'k', '-3', '--min', '-2', ...path))).toBe('-2\n');
    expect((await run('increment', 'k', '-1', '--min', '-2', ...path)).code).toBe(7);
    expect((await run('increment', 'k', '5', '--max', '2', ...path)).code).toBe(7);
    expect(await run('increment', 'k')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('wrong_type'),
    });
    expect(await outputOf(atomic('get', 'k'))).toBe('{"stock":{"tea":-2}}');
  });

  test('an increment whose response was lost counts once when it is repeated as the message advises', async () => {
    proxy.next(loseResponse);
    const { code, stderr } = await run('increment', 'k');
    const [, key = ''] = /within ten minutes with --idempotency-key (\S+):/.exec(stderr) ?? [];
    expect(code).toBe(5);
    expect(await outputOf(run('increment', 'k', '--idempotency-key', key))).toBe('1\n');
    proxy.next(loseResponse);
    expect(await outputOf(run('increment', 'k', '--retry-for', '10s'))).toBe('2\n');
  });

  test('an increment does not claim that nothing was written after an attempt with an unknown outcome', async () => {
    proxy.next(loseResponse, problem('forbidden'));
    const result = await run('increment', 'k', '--retry-for', '10s');
    expect(result).toMatchObject({ code: 5, stderr: expect.stringContaining('may have happened') });
  });

  test('patch keeps the digits of a large number, and applies nothing if an operation is invalid', async () => {
    const operations =
      '[{"op":"set","path":["id"],"value":12345678901234567890},{"op":"increment","path":["n"],"by":2}]';
    expect(jsonOf(await run('patch', 'k', `{"operations":${operations}}`, '-o', 'json'))).toMatchObject({
      counter: 2,
    });
    expect((await run('patch', 'k', '[{"op":"unset","path":["n"]},{"op":"push"}]')).code).toBe(2);
    expect(await outputOf(atomic('get', 'k'))).toBe('{"id":12345678901234567890,"n":2}');
  });
});
