import { spawnSync } from 'node:child_process';
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it } from 'vitest';

const ROOT = join(import.meta.dirname, '../..');
const EXAMPLE = /@example\n(?: *\* ```ts\n(.*?)^ *\* ```$)?/gms;

/** Returns the code of each example, under a file name that has its source and line. */
function examplesIn(file: string) {
  const source = readFileSync(join(import.meta.dirname, file), 'utf8');
  return Array.from(source.matchAll(EXAMPLE), ({ 1: block, index }) => {
    const line = source.slice(0, index).split('\n').length;
    if (block === undefined) throw new Error(`${file}:${line}: the example must be a ts block`);
    return { name: `${file.replaceAll('/', '-')}-${line}.mts`, code: block.replaceAll(/^ *\* ?/gm, '') };
  });
}

it("every example in the client's comments compiles, given a client named circlet", () => {
  const sources = globSync('**/*.ts', { cwd: import.meta.dirname, exclude: ['**/*.test.ts'] });
  const examples = sources.flatMap(examplesIn);
  expect(examples).not.toEqual([]);

  const folder = temporaryFolder();
  for (const { name, code } of examples) writeFileSync(join(folder, name), code);
  writeFileSync(join(folder, 'client.d.ts'), "declare const circlet: import('circlet').Circlet;");
  const compilerOptions = {
    paths: { circlet: [join(import.meta.dirname, 'index.ts')] },
    typeRoots: [join(ROOT, 'node_modules/@types')],
    noUnusedLocals: false,
  };
  const config = { extends: join(ROOT, 'tsconfig.base.json'), compilerOptions };
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(config));

  const tsc = spawnSync(join(ROOT, 'node_modules/.bin/tsc'), ['-p', '.'], { cwd: folder, encoding: 'utf8' });
  expect(tsc.stdout + tsc.stderr).toBe('');
  expect(tsc.status).toBe(0);
});
