import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';

const run = promisify(execFile);
const CLI = join(import.meta.dirname, '../../cli/bin/circlet.mjs');
const folder = mkdtempSync(join(tmpdir(), 'circlet-listing-'));

let cluster: LocalCluster;
beforeAll(async () => {
  cluster = await startLocalCluster({ storage: 5 });
});
afterAll(async () => {
  await cluster.down();
  rmSync(folder, { recursive: true, force: true });
});

async function circlet(...args: readonly string[]): Promise<string> {
  const urls = cluster.urls.flatMap((url) => ['--url', url]);
  const { stdout } = await run(process.execPath, [CLI, ...args, ...urls], { maxBuffer: 2 ** 28 });
  return stdout;
}

const people = Array.from({ length: 3_000 }, (_, i) => ({
  id: `p${(i * 7919) % 3_000}`,
  name: `Person ${i}`,
}));
const ids = people.map(({ id }) => id).toSorted();

it('imported keys are listed and exported while a pod is dead, and the export can be imported again', async () => {
  const file = join(folder, 'people.ndjson');
  writeFileSync(file, people.map((person) => `${JSON.stringify(person)}\n`).join(''));
  // A listing reads only owners, and a new cluster may still use a fallback, so write to all three owners.
  await circlet('import', 'people', file, '--key', 'id', '--w', '3', '--pw', '3');
  await cluster.supervisor.kill('storage-1');
  expect((await circlet('ls', 'people')).split('\n').slice(0, -1)).toEqual(ids);
  expect(JSON.parse(await circlet('ls', 'people', '--prefix', 'p12', '-o', 'json'))).toEqual({
    bucket: 'people',
    keys: ids.filter((id) => id.startsWith('p12')),
    complete: true,
  });
  const exported = join(folder, 'exported.ndjson');
  await circlet('export', 'people', '--file', exported);
  const records = readFileSync(exported, 'utf8').trimEnd().split('\n');
  expect(records.map((line) => JSON.parse(line).key)).toEqual(ids);
  await circlet('import', 'again', exported, '--key', 'key', '--value', 'value');
  expect(await circlet('get', 'again', 'p7')).toBe(await circlet('get', 'people', 'p7'));
});
