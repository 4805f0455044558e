import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from '@circlet/client/index.ts';
import { loseResponse } from '@circlet/cluster/testing/fault-proxy.ts';
import { expect, onTestFinished, test } from 'vitest';
import { bucket, cluster, proxy, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();

const stored = (key: string) => connect({ url: cluster.url }).atomic(bucket, { format: 'text' }).get(key);
const signUp = () => `[
  {"op": "patch", "bucket": "${bucket}", "key": "count", "operations": [{"op": "increment", "path": []}]},
  {"op": "put", "bucket": "${bucket}", "key": "zoë", "ifNoneMatch": "*",
   "value": {"id": 12345678901234567890,
             "name": "Zoë B"}}
]`;

async function run(content: string | Buffer, ...args: string[]) {
  const folder = mkdtempSync(join(tmpdir(), 'circlet-transaction-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'sign up.json');
  writeFileSync(file, content);
  const { code, stdout, stderr } = await callCli(['transaction', file, ...args, '--url', proxy.url]);
  return { code, stdout: stdout.toString(), stderr };
}

test.each<[string, (text: string) => string | Buffer]>([
  ['an array', (text) => text],
  ['the body of a request', (text) => `{"operations": ${text}}`],
  ['a byte order mark and CRLF', (text) => `\ufeff${text.replaceAll('\n', '\r\n')}`],
  ['UTF-16', (text) => Buffer.from(`\ufeff${text}`, 'utf16le')],
])('a file with %s commits, and a second run names the line that is refused', async (_, save) => {
  expect(await run(save(signUp()))).toMatchObject({ code: 0, stdout: '1\n' });
  expect(await stored('zoë')).toBe('{"id":12345678901234567890,"name":"Zoë B"}');
  expect(await run(save(signUp()))).toEqual({
    code: 7,
    stdout: '',
    stderr: expect.stringContaining('line 3, column 3'),
  });
  expect(await stored('count')).toBe('1');
});

test('a transaction whose response is lost counts once', async () => {
  proxy.failNext('POST', loseResponse);
  const { stdout } = await run(signUp(), '--retry-for', '10s', '-o', 'json');
  expect(JSON.parse(stdout)).toMatchObject({ revision: expect.any(String), results: [{ counter: 1 }, {}] });
});

test('--explain shows the steps of a commit and of a refusal', async () => {
  expect((await run(signUp(), '--explain')).stderr).toMatch(/^joint commit of all keys.*staged.*granted/ms);
  expect((await run(signUp(), '--explain')).stderr).toMatch(/^joint.*refused.*granted/ms);
});

test.each([
  ['', 'line 1, column 1 needs a value'],
  ['[{"op": "check"},\n]', 'trailing comma'],
  ['[{"key": "a", "key": "b"}]', 'repeats the name'],
  ['{"op": "put"}', 'array of operations'],
  [Buffer.from('["é"]', 'latin1'), 'Save it as UTF-8'],
])('a file that is no transaction is refused with the cause: %j', async (content, cause) => {
  expect(await run(content)).toMatchObject({ code: 2, stderr: expect.stringContaining(cause) });
});
