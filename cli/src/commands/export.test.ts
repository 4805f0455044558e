import { readFileSync } from 'node:fs';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { runCli, temporaryFolder } from '../cli.case.ts';
import { CircletClient } from '../client/client.ts';
import { FakeServer } from '../fake-server.case.ts';

let fake: FakeServer;

beforeEach(async () => {
  fake = await FakeServer.start();
});
afterEach(async () => await fake.stop());

const run = async (...args: string[]) => await runCli(['export', '--url', fake.url, 'b', ...args]);

/** What a page has of each key; everything else is as the fake has it. */
function pageOf(...objects: readonly unknown[]): void {
  const body = { bucket: 'b', objects, cursor: null, complete: true, missing: [] };
  fake.trick = ({ path }) => (path === '/v1/kv/b' ? { kind: 'answer', status: 200, body } : undefined);
}

test('values that did not fit the page are fetched, and all are written', async () => {
  const client = new CircletClient({ urls: [fake.url] });
  for (const value of ['one', 'two', 'three'])
    await client.put('b', 'k', Buffer.from(value), { contentType: 'text/plain' });
  client.close();
  const one = { etag: '"1"', contentType: 'text/plain', meta: {}, deleted: false, valueBase64: 'b25l' };
  pageOf({ key: 'k', status: 300, siblings: [one], siblingsOmitted: 2 });
  using folder = temporaryFolder();
  const file = folder.file('b.ndjson');
  expect((await run('--file', file)).code).toBe(0);
  const { siblings } = JSON.parse(readFileSync(file, 'utf8')) as { siblings: { value: string }[] };
  expect(siblings.map(({ value }) => value).toSorted()).toEqual(['one', 'three', 'two']);
});

test('a key with more values than any response holds is marked, and export and get say so', async () => {
  const one = { etag: '"1"', contentType: 'text/plain', meta: {}, deleted: false, valueBase64: 'b25l' };
  pageOf({ key: 'k', status: 300, siblings: [one], siblingsOmitted: 4 });
  const page = fake.trick;
  const headers = { 'circlet-siblings-omitted': '3' };
  fake.trick = (seen) =>
    page?.(seen) ?? { kind: 'answer', status: 300, headers, body: { siblings: [one, one] } };
  const ran = await run();
  expect([ran.code, ran.stderr]).toEqual([1, expect.stringContaining('the export is incomplete: 1 key had')]);
  expect(JSON.parse(ran.stdout.toString())).toMatchObject({ siblingsOmitted: 3, siblings: [{}, {}] });
  const got = await runCli(['get', '--url', fake.url, 'b', 'k', '-o', 'json']);
  expect(got.stderr).toContain('has 5 concurrent values');
  expect(JSON.parse(got.stdout.toString())).toMatchObject({ siblingsOmitted: 3 });
});

test.each([
  ['/dev/full', 'no space left on the device'],
  ['/nowhere/b.ndjson', 'no such file or directory'],
])('a file that cannot be written says why: %s', async (file, why) => {
  pageOf({ key: 'k', status: 200, etag: '"1"', contentType: 'text/plain', valueBase64: 'b25l' });
  const ran = await run('--file', file);
  expect([ran.code, ran.stderr]).toEqual([1, `circlet: cannot write ${file}: ${why}.\n`]);
});
