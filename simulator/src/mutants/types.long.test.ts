import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { MUTANTS } from './mutants.ts';

const ROOT = join(import.meta.dirname, '../../..');

// A mutant that names something that no longer exists would crash, and would be counted as found.
it('every mutant type-checks', () => {
  // Inside the checkout, so that imports of other workspaces resolve.
  mkdirSync(join(ROOT, '.scratch'), { recursive: true });
  const copy = mkdtempSync(join(ROOT, '.scratch/mutants-'));
  onTestFinished(() => rmSync(copy, { recursive: true }));
  for (const workspace of ['shared', 'storage', 'coordinator', 'client'])
    cpSync(join(ROOT, workspace, 'src'), join(copy, workspace, 'src'), { recursive: true });

  // Each mutated file is written beside its original, so that one run of the compiler checks them all.
  const files = MUTANTS.flatMap((mutant) => {
    const edits = [mutant, ...(mutant.and ?? [])];
    return [...Map.groupBy(edits, ({ file }) => file)].map(([file, own]) => {
      const original = readFileSync(join(ROOT, file), 'utf8');
      const path = file.replace(/\.ts$/, `.${mutant.name}.ts`);
      writeFileSync(
        join(copy, path),
        own.reduce((text, { from, to }) => text.replace(from, () => to), original),
      );
      return path;
    });
  });
  // A mutant often leaves something unused or unreachable.
  const compilerOptions = { noUnusedLocals: false, noUnusedParameters: false, allowUnreachableCode: true };
  const config = { extends: join(ROOT, 'tsconfig.base.json'), compilerOptions, files };
  writeFileSync(join(copy, 'tsconfig.json'), JSON.stringify(config));

  const tsc = spawnSync(join(ROOT, 'node_modules/.bin/tsc'), ['-p', '.'], { cwd: copy, encoding: 'utf8' });
  expect(tsc.stdout + tsc.stderr).toBe('');
  expect(tsc.status).toBe(0);
});
