import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { CAPABILITIES } from './testing/capabilities.ts';

const read = (path: string): string => readFileSync(join(import.meta.dirname, path), 'utf8');

const [HEAD = [], , ...ROWS] = read('../docs/reference/clients.md')
  .split('\n')
  .filter((line) => line.startsWith('|'))
  .map((line) => line.split(/\s*\|\s*/).slice(1, -1));

it('each row of the table in clients.md has a scenario, and each of those a row', () => {
  const tested = Object.keys(CAPABILITIES).map((title) => title.split(':')[0]);
  expect(new Set(ROWS.map(([task]) => task))).toEqual(new Set(tested));
});

it.each([
  ['JavaScript', 'testing/javascript-driver.ts'],
  ['Python', 'python/testing/driver.py'],
  ['Go', 'go/internal/driver/main.go'],
])('the column %s has no gap, and its driver uses every name in it', (language, driver) => {
  const used = new Set(read(driver).match(/\w+/g));
  const names = ROWS.flatMap(
    (row) => row[HEAD.indexOf(language)]?.match(/`.+?`/g)?.join().match(/\w+/g) ?? [`a gap at ${row[0]}`],
  );
  expect(names.filter((name) => !used.has(name))).toEqual([]);
});
