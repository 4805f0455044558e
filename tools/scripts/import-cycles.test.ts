import { globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';

const ROOT = join(import.meta.dirname, '../..');

/** Returns the files that a file imports by relative path. Lint already keeps imports between workspaces acyclic. */
function importsOf(file: string): string[] {
  const source = readFileSync(join(ROOT, file), 'utf8');
  const specifiers = source.matchAll(/^(?:import|export|\}) .*from '(\..+\.tsx?)';$/gm);
  return [...specifiers].map(([, path = '']) => join(dirname(file), path));
}

// The lint rule import/no-cycle ignores type-only imports.
it('no source files import each other in a cycle, even for types', () => {
  const acyclic = new Set<string>();
  const cycles: string[] = [];
  function visit(file: string, path: readonly string[]): void {
    if (path.includes(file)) cycles.push([...path.slice(path.indexOf(file)), file].join(' -> '));
    if (path.includes(file) || acyclic.has(file)) return;
    for (const next of importsOf(file)) visit(next, [...path, file]);
    acyclic.add(file);
  }
  for (const file of globSync('{*/src,*/testing,tools}/**/*.{ts,tsx}', { cwd: ROOT })) visit(file, []);
  expect(acyclic.size).toBeGreaterThan(500);
  expect(cycles).toEqual([]);
});
