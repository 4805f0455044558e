import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { repositoryFiles } from '../docs/repository-files.ts';

const ROOT = join(import.meta.dirname, '../..');

/** Returns the files that a file imports by relative path. Lint already keeps imports between workspaces acyclic. */
function importsOf(file: string): string[] {
  const source = readFileSync(join(ROOT, file), 'utf8');
  const specifiers = source.matchAll(/(?:^(?:import|export|\}) .*from |\bimport\()'(\.[^']+\.tsx?)'/gm);
  return [...specifiers].map(([, path = '']) => join(dirname(file), path));
}

// The lint rule import/no-cycle ignores type-only imports.
it('no source files import each other in a cycle, even for types or on demand', () => {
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

function declaredIn(folder: string): string[] {
  const file = join(ROOT, folder, 'package.json');
  if (!existsSync(file)) return declaredIn('.');
  const { name, dependencies, devDependencies, workspaces = [] } = JSON.parse(readFileSync(file, 'utf8'));
  // If the root listed a workspace as a dependency, turbo would put its files into every cache key.
  const linked = workspaces.map((workspace: string) => `@circlet/${workspace}`);
  return [name, ...linked, ...Object.keys({ ...dependencies, ...devDependencies })];
}

it("every imported package is in the workspace's package.json or, for a test, in the root's", () => {
  const files = repositoryFiles().filter((file) => /\.tsx?$/.test(file));
  const undeclared = files.flatMap((file) => {
    const isTest = /\.test\.ts$|\/testing\//.test(file);
    // The adapters ship in the root's package, whose peers they import.
    const isOfRoot = isTest || file.startsWith('client/adapters/');
    const declared = new Set([file.split('/')[0] ?? '', ...(isOfRoot ? ['.'] : [])].flatMap(declaredIn));
    const source = readFileSync(join(ROOT, file), 'utf8');
    const imports = source.matchAll(/^(?:import|export|\}) .*from '((?:@[\w-]+\/)?\w[\w.-]*)[/']/gm);
    return [...imports].flatMap(([, name = '']) => (declared.has(name) ? [] : `${file}: ${name}`));
  });
  expect(files.length).toBeGreaterThan(500);
  expect(undeclared).toEqual([]);
});

it('an exported type name has one meaning in the servers', () => {
  // The API's JSON forms and the reconciler contract have public names, which may repeat those of what they describe.
  const sources = repositoryFiles()
    .filter((file) => /^(shared|storage|coordinator)\/src\/.*(?<!\.test)\.ts$/.test(file))
    .filter((file) => !/^shared\/src\/api\/|\/reconcile\/contract\.ts$/.test(file));
  const declared = sources.flatMap((file) => {
    const source = readFileSync(join(ROOT, file), 'utf8');
    const names = source.matchAll(/^export (?:abstract )?(?:class|interface|type) (\w+)/gm);
    return [...names].map(([, name]) => ({ name, file }));
  });
  expect(declared.length).toBeGreaterThan(500);
  expect([...Map.groupBy(declared, ({ name }) => name).values()].filter(({ length }) => length > 1)).toEqual(
    [],
  );
});
