import { readFileSync } from 'node:fs';
import { must } from '@circlet/shared/assert.ts';
import { expect, it } from 'vitest';
import { filesOf, PAGE, PUBLISHED } from './page.ts';
import { readRun } from './run.ts';
import { SECTIONS } from './sections/index.ts';

it("the page's tables and charts show the saved run", () => {
  const files = filesOf(readFileSync(PAGE, 'utf8'), must(readRun(PUBLISHED), 'a run is saved'), SECTIONS);
  expect(files.size).toBe(4);
  for (const [path, text] of files) expect(readFileSync(path, 'utf8'), path).toBe(text);
});
