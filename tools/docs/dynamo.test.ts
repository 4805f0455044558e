import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { SCENARIOS } from '../../simulator/src/dynamo/play.ts';
import { functionIn, refreshed } from './dynamo.ts';
import { ROOT } from './repository-files.ts';

/** Leaves only the command in each block, so that a block that nothing generates fails the test too. */
const emptied = (page: string) =>
  page.replaceAll(/^(```ts\n|```console\n[^\n]+\n(?:\.\.\.\n)?).*?^```/gms, '$1```');

it.each([...SCENARIOS.keys()])(
  'the page on %s shows the real code and stories (npm run docs:dynamo)',
  (name) => {
    const page = readFileSync(join(ROOT, `docs/dynamo/${name}.md`), 'utf8');
    expect(page).toContain(`$ npm run dynamo -- ${name}\n`);
    expect(page).toBe(refreshed(emptied(page)));
  },
);

it('each function in the reading order is in the file that the table names', () => {
  const page = readFileSync(join(ROOT, 'docs/dynamo/README.md'), 'utf8');
  const rows = [...page.matchAll(/\(\.\.\/\.\.\/(\S+)\) +\| `(\w+)`/g)];
  expect(rows).not.toEqual([]);
  for (const [, path = '', name = ''] of rows) expect(functionIn(path, name)).toContain(`${name}(`);
});
