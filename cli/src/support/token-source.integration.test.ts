import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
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
