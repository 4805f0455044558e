import { join } from 'node:path';
import { GO_SOURCES, installPython, PYTHON, PYTHON_SOURCES, run } from '../../clients/testing/install.ts';
import { repositoryFiles, ROOT } from '../docs/repository-files.ts';

/** The part of `npm run check` that lints and type-checks Python and Go. It reports every check that fails. */
const RECIPES = join(ROOT, 'examples/recipes');
const PYRIGHT = join(ROOT, 'node_modules/pyright/index.js');

await Promise.all([checkPython(), checkGo()]);

async function checkPython(): Promise<void> {
  if (!(await isReady('Python', installPython()))) return;
  const files = filesEndingIn('.py');
  await check(ROOT, [PYTHON, '-m', 'ruff', 'check', '--quiet', ...files]);
  await check(ROOT, [PYTHON, '-m', 'ruff', 'format', '--diff', '--quiet', ...files]);
  for (const folder of [PYTHON_SOURCES, RECIPES])
    await check(folder, [PYTHON, '-m', 'mypy', '--strict', '.']);
  // Editors use Pyright, which must find the types of values that mypy finds.
  const pyright = [process.execPath, PYRIGHT, '--warnings', '--pythonpath', PYTHON];
  await check(PYTHON_SOURCES, [...pyright, 'testing/value_types.py']);
}

async function checkGo(): Promise<void> {
  if (!(await isReady('Go', run(ROOT, ['go', 'version'])))) return;
  // Older versions of gofmt exit with 0 when they print a difference.
  const difference = await check(ROOT, ['gofmt', '-d', ...filesEndingIn('.go')]);
  if (difference !== '') fail(difference);
  await check(GO_SOURCES, ['go', 'vet', './...']);
}

/** A contributor to the servers needs neither language, so only CI fails if one is missing. */
async function isReady(language: string, setup: Promise<unknown>): Promise<boolean> {
  try {
    await setup;
    return true;
  } catch (error) {
    const message = `NOT CHECKED: ${language}, because its tools are not available. ${(error as Error).message}`;
    if (process.env['CI']) fail(message);
    else process.stderr.write(`${message}\n`);
    return false;
  }
}

/** Returns the output of a check that passes, and reports one that fails. */
async function check(folder: string, command: readonly string[]): Promise<string> {
  try {
    return await run(folder, command);
  } catch (error) {
    fail(`In ${folder}: ${(error as Error).message}`);
    return '';
  }
}

function fail(message: string): void {
  process.stderr.write(`${message}\n`);
  process.exitCode = 1;
}

function filesEndingIn(suffix: string): readonly string[] {
  return repositoryFiles().filter((file) => file.endsWith(suffix));
}
