import { execFileSync } from 'node:child_process';
import { join, relative } from 'node:path';
import { expect, it } from 'vitest';
import manifest from '../../package.json' with { type: 'json' };
import { ROOT } from '../docs/repository-files.ts';

interface Plan {
  readonly globalCacheInputs: { readonly files: object; readonly hashOfInternalDependencies: string };
  readonly tasks: readonly { readonly directory: string; readonly inputs: object }[];
}

function output(program: string, ...args: string[]) {
  const options = { cwd: ROOT, encoding: 'utf8', maxBuffer: 2 ** 26, stdio: 'pipe' } as const;
  return execFileSync(join(ROOT, 'node_modules/.bin', program), args, options);
}

const { globalCacheInputs, tasks }: Plan = JSON.parse(output('turbo', 'run', 'typecheck', '--dry=json'));
const topFolder = (file: string) => file.split('/')[0];

it("no workspace is in every cache key, as it would be if the root's package.json depended on it", () => {
  expect(globalCacheInputs.hashOfInternalDependencies).toBe('');
});

// Tests import across workspaces in both directions, so turbo cannot derive the inputs from the package.json files.
it.each(manifest.workspaces)('turbo.json lists what the type check of %s reads', (workspace) => {
  const read = output('tsc', '-p', workspace, '--listFilesOnly')
    .trim()
    .split('\n')
    .map((file) => relative(ROOT, file))
    .filter((file) => !file.includes('node_modules/'));
  const { inputs = {} } = tasks.find(({ directory }) => directory === workspace) ?? {};
  const listed = Object.keys(inputs).map((file) => join(workspace, file));
  const hashed = new Set([...listed, ...Object.keys(globalCacheInputs.files)]);

  const missing = read.filter((file) => !hashed.has(file));
  expect(missing).toEqual([]);
  const needless = [...new Set(listed.map(topFolder))].filter(
    (folder) => !read.map(topFolder).includes(folder),
  );
  expect(needless).toEqual([]);
});
