import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, test } from 'vitest';
import { jsonOf, runCli } from '../../testing/cli.ts';
import { callCli } from '../../testing/in-process.ts';

const CART = join(import.meta.dirname, '../../../examples/reconcilers/cart.ts');
const FIRST = 'export const samples = ["tea", "cup"]; export const merge = ([first]) => first.value;';

test('reconcile check accepts a valid module and prints the number of cases', async () => {
  const result = await runCli(['reconcile', 'check', CART]);
  expect(result).toMatchObject({ code: 0, stderr: '' });
  expect(result.stdout.toString()).toMatch(
    /^cart: commutative, associative and idempotent in \d+ cases \([\d,]+ merges\)\.\n$/,
  );
});

test('reconcile check refuses a non-commutative module with a counter-example', async () => {
  const folder = temporaryFolder();
  const file = join(folder, 'first.mjs');
  writeFileSync(file, FIRST);
  const refused = [
    'merge is not commutative: the result depends on the order of the siblings.',
    '  a = tea',
    '  b = cup',
    '  merge([a, b]) = tea',
    '  merge([b, a]) = cup',
  ].join('\n');
  const result = await callCli(['reconcile', 'check', file]);
  expect({ ...result, stdout: result.stdout.toString() }).toEqual({
    code: 1,
    stdout: `${refused}\n`,
    stderr: 'circlet: a coordinator would refuse first, and leave siblings as they are.\n',
  });
  const json = await callCli(['reconcile', 'check', file, '-o', 'json']);
  expect(json.code).toBe(1);
  expect(jsonOf(json)).toEqual({ name: 'first', status: 'refused', refused });
});

test('reconcile check accepts a module that fails on long integers, and shows how', async () => {
  const file = join(temporaryFolder(), 'max.mjs');
  writeFileSync(
    file,
    'export const samples = [1, 2]; export const merge = (all) => Math.max(...all.map((each) => each.json()));',
  );
  const result = await callCli(['reconcile', 'check', file]);
  expect(result.code).toBe(0);
  expect(result.stdout.toString()).toMatch(/\nIt does not merge integers beyond 2\^53.*\n {2}a = \d{19}\n/);
});

test('reconcile check warns when merge throws on most generated values', async () => {
  const folder = temporaryFolder();
  const file = join(folder, 'strict.mjs');
  writeFileSync(
    file,
    `export const samples = [1, 2, 3, 4].map((n) => ({ n, twice: 2 * n }));
    export const merge = (siblings) => {
      const pairs = siblings.map((sibling) => sibling.json());
      if (pairs.some(({ n, twice }) => twice !== 2 * n)) throw new Error('no pair');
      return pairs.reduce((a, b) => (b.n > a.n ? b : a));
    };`,
  );
  const result = await callCli(['reconcile', 'check', file]);
  expect(result.code).toBe(0);
  expect(result.stderr).toMatch(/^circlet: merge threw in \d+ of \d+ cases .* Add more samples\.\n$/);
});

test('reconcile check fails for a missing file and for a file that is not a module', async () => {
  const folder = temporaryFolder();
  const result = await callCli(['reconcile', 'check', join(folder, 'gone.ts')]);
  expect(result.code).toBe(1);
  expect(result.stderr).toMatch(/gone\.ts: no such file or directory/);
  expect((await callCli(['reconcile', 'check', 'cart.json'])).code).toBe(2);
});
