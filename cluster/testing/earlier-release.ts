import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';

const ROOT = join(import.meta.dirname, '../..');

export function hasHistory(commit: string): boolean {
  const has = spawnSync('git', ['cat-file', '-e', commit], { cwd: ROOT }).status === 0;
  if (!has)
    process.stderr.write(`SKIPPED: a test of an earlier release, as this checkout lacks commit ${commit}\n`);
  return has;
}

/** Unpacks an earlier release. It uses its own workspaces and this checkout's third-party packages. */
export function previousReleaseIn(folder: string, commit: string): string {
  const root = join(folder, 'previous');
  mkdirSync(join(root, 'node_modules/@circlet'), { recursive: true });
  execFileSync('git', ['archive', '--output', `${root}.tar`, commit], { cwd: ROOT });
  execFileSync('tar', ['-xf', `${root}.tar`, '-C', root]);
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
  const { workspaces } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
    workspaces: string[];
  };
  for (const workspace of workspaces)
    symlinkSync(join(root, workspace), join(root, 'node_modules/@circlet', workspace));
  return root;
}
