import { execFile, execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, test } from 'vitest';
import { bucket, problem, proxy, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();

const BIN = join(import.meta.dirname, '../../bin/circlet.mjs');

test.each([
  'circlet status --token-file <(echo piped)',
  'echo piped | circlet report - --token-file /dev/stdin',
  'circlet lock b k --token-file <(echo piped) -- true',
  'echo piped | circlet lock b k --token-file /dev/stdin -- true',
])('every request of "%s" has the token', async (line) => {
  const circlet = `circlet() { "${process.execPath}" "${BIN}" --url ${proxy.url} "$@"; }`;
  await promisify(execFile)('bash', ['-c', `${circlet}; ${line}`]);
  expect(new Set(proxy.seen.map(({ headers }) => headers.authorization))).toEqual(new Set(['Bearer piped']));
});

test.each(['/dev/stdin', '/proc/self/fd/0'])(
  'stdin cannot give both a value and the token in %s',
  async (path) => {
    const line = `echo piped | "${process.execPath}" "${BIN}" --url ${proxy.url} --token-file ${path} put b k -`;
    await expect(promisify(execFile)('bash', ['-c', line])).rejects.toMatchObject({
      code: 2,
      stderr: expect.stringContaining('both the token and the data'),
    });
  },
);

test('an import follows its token file, and keeps the last token while the file is empty', async () => {
  const file = join(temporaryFolder(), 'token');
  writeFileSync(file, 'old');
  const contents = ['', 'new'];
  proxy.fault = ({ method }) => {
    const next = method === 'PUT' ? contents.shift() : undefined;
    if (next === undefined) return undefined;
    writeFileSync(file, next);
    return problem('overloaded');
  };
  const args = [
    'import',
    bucket,
    '-',
    '--format',
    'ndjson',
    '--key',
    'id',
    '--url',
    proxy.url,
    '--token-file',
    file,
  ];
  expect(await callCli(args, { stdin: '{"id":1}\n' })).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('The last token stays in use.'),
  });
  expect(proxy.sent('PUT').map(({ headers }) => headers.authorization)).toEqual([
    'Bearer old',
    'Bearer old',
    'Bearer new',
  ]);
});

test('a named pipe is read again when the cluster refuses its token', async () => {
  const pipe = join(temporaryFolder(), 'token');
  execFileSync('mkfifo', [pipe]);
  const put = promisify(execFile)(process.execPath, [
    BIN,
    'put',
    bucket,
    'k',
    'v',
    '--url',
    proxy.url,
    '--token-file',
    pipe,
  ]);
  proxy.next(problem('unauthorized'));
  await writeFile(pipe, 'old\n');
  await expect.poll(() => proxy.seen, { timeout: 30_000 }).toHaveLength(1);
  await writeFile(pipe, 'new\n');
  await put;
  expect(proxy.sent('PUT').map(({ headers }) => headers.authorization)).toEqual(['Bearer old', 'Bearer new']);
});

test('empty variables count as unset', async () => {
  const env = { ...process.env, CIRCLET_TOKEN_FILE: '', CIRCLET_ADMIN: '', CIRCLET_TOKEN: 'of-variable' };
  await promisify(execFile)(process.execPath, [BIN, 'status', '--url', proxy.url], { env });
  expect(proxy.seen[0]?.headers.authorization).toBe('Bearer of-variable');
});

test.each(['s3cret', 'ab/s3cret=', '/s3cret'])(
  'the token %s is not printed when it is given as a path',
  async (token) => {
    const { code, stderr } = await callCli(['status', '--url', proxy.url, '--token-file', token]);
    expect([code, stderr]).toEqual([1, expect.stringContaining('take a path')]);
    expect(stderr).not.toContain('s3cret');
  },
);
