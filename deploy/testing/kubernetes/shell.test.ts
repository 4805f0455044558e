import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { commands } from './shell.ts';

/** A call such as `manual('part', { from: 'to' }, 'page')`, whose changes and page are optional. */
const CALL = /\b(?:manual|commands)\(\s*'([^']+)'(?:,\s*\{[^()]*?\}(?:,\s*'(\w+)')?)?,?\s*\)/g;

const calls = globSync('{.,scenarios}/*.ts', { cwd: import.meta.dirname, exclude: ['*.test.ts'] }).flatMap(
  (file) => [...readFileSync(join(import.meta.dirname, file), 'utf8').matchAll(CALL)],
);

// The scenarios take an hour, so an edit of the manual would otherwise break them unnoticed.
it('each text by which a scenario on Kubernetes names a block of the manual matches exactly one', () => {
  expect(calls.length).toBeGreaterThan(30);
  for (const [, part, page] of calls) expect.soft(() => commands(part!, {}, page)).not.toThrow();
});
