import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { MUTANTS } from './mutants.ts';

const ROOT = join(import.meta.dirname, '../../..');
const NAMES = MUTANTS.map(({ name }) => name);

it.each(MUTANTS)('the text that mutant $name replaces occurs exactly once in $file', (mutant) => {
  for (const { file, from, to } of [mutant, ...(mutant.and ?? [])]) {
    const source = readFileSync(join(ROOT, file), 'utf8');
    expect(source.split(from).length - 1).toBe(1);
    expect(to).not.toBe(from);
  }
});

it('no two mutants have the same name', () => {
  expect(NAMES.filter((name, i) => NAMES.indexOf(name) !== i)).toEqual([]);
});

it('every mutant that has a killing seed still exists', () => {
  const seeds: object = JSON.parse(readFileSync(join(import.meta.dirname, 'killing-seeds.json'), 'utf8'));
  expect(Object.keys(seeds).filter((name) => !NAMES.includes(name))).toEqual([]);
});
