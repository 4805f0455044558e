import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { filesOf, PAGE, PUBLISHED } from './page.ts';
import { readRun } from './run.ts';
import { SECTIONS } from './sections/index.ts';

it("the page's tables and charts show the saved run", () => {
  const files = filesOf(readFileSync(PAGE, 'utf8'), readRun(PUBLISHED), SECTIONS);
  expect(files.size).toBe(3);
  for (const [path, text] of files) expect(readFileSync(path, 'utf8'), path).toBe(text);
});
