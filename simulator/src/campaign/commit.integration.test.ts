import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { beforeEach, expect, it } from 'vitest';
import { commitOf, filesOf } from './commit.ts';

let root: string;
const git = (...args: readonly string[]) => {
  const identity = ['-c', 'user.name=t', '-c', 'user.email=t@t', '-c', 'commit.gpgsign=false'];
  execFileSync('git', [...identity, ...args], { cwd: root, stdio: 'ignore' });
};
const write = (file: string, text: string) => {
  mkdirSync(dirname(join(root, file)), { recursive: true });
  writeFileSync(join(root, file), text);
};

const REAL_WORKER = fileURLToPath(new URL('worker.ts', import.meta.url));
const WORKER = 'simulator/src/worker.ts';

beforeEach(() => {
  root = temporaryFolder();
  git('init');
  write('package-lock.json', '{}');
  write(WORKER, "import {\n  a,\n} from '../../storage/src/a.ts';\n");
  write('storage/src/a.ts', "export { b } from './b.ts';\nimport { z } from 'zod';\n");
  write('storage/src/b.ts', 'one');
  write('storage/src/main.ts', "import './a.ts';\n");
  git('add', '.');
  git('commit', '-m', 'first');
});

it('the ledger id changes only when a file that the simulator loads changes', () => {
  const first = commitOf(root, WORKER);
  write('storage/DESIGN.md', 'a page');
  write('storage/src/main.ts', 'another host');
  git('add', '.');
  git('commit', '-m', 'second');
  const second = commitOf(root, WORKER);
  expect(second?.name).not.toBe(first?.name);
  expect(second?.id).toBe(first?.id);
  write('storage/src/b.ts', 'two');
  git('commit', '-am', 'third');
  expect(commitOf(root, WORKER)?.id).not.toBe(first?.id);
});

it('an uncommitted edit changes the ledger id', () => {
  const ids = new Set([commitOf(root, WORKER)?.id]);
  write('storage/src/b.ts', "import './new.ts';\n");
  write('storage/src/new.ts', 'new');
  ids.add(commitOf(root, WORKER)?.id);
  write('storage/src/new.ts', 'newer');
  ids.add(commitOf(root, WORKER)?.id);
  expect(ids.size).toBe(3);
  expect(commitOf(root, WORKER)?.name).toMatch(/-dirty$/);
});

it('the ledger id covers every project file that a worker loads', () => {
  const loads = `
    const { registerHooks } = await import('node:module');
    const loaded = [];
    registerHooks({ load: (url, context, next) => (loaded.push(url), next(url, context)) });
    await import(process.argv[1]);
    console.log(JSON.stringify(loaded));
    process.exit(0);`;
  const out = execFileSync(process.execPath, ['--input-type=module', '-e', loads, REAL_WORKER], {
    encoding: 'utf8',
  });
  const ours = (JSON.parse(out) as readonly string[])
    .filter((url) => url.startsWith('file:') && !url.includes('/node_modules/'))
    .map((url) => fileURLToPath(url));
  expect(ours.length).toBeGreaterThan(100);
  expect(filesOf(REAL_WORKER)).toEqual(expect.arrayContaining(ours));
});
