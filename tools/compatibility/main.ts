import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { LAST_RELEASE, RELEASE } from '@circlet/shared/testing/releases.ts';
import { SEARCH_PATH } from '../scripts/ensure-programs.ts';
import { runLabelled } from '../scripts/run-labelled.ts';
import { EXCEPTIONS } from './exceptions.ts';
import { PROGRAMS, programsWork } from './programs.ts';
import { Release, ROOT } from './release.ts';

/** Checks that released programs keep working; docs/internals/testing.md says how. Usage: `[--only RUN] [--release COMMIT] [PATH...]`. */
const { values, positionals: paths } = parseArgs({
  options: { only: { type: 'string' }, release: { type: 'string' } },
  allowPositionals: true,
});
const COMMITS: readonly string[] = Object.values(RELEASE);
const since = (first: string) =>
  COMMITS.slice(COMMITS.indexOf(first), COMMITS.indexOf(LAST_RELEASE) + 1).toReversed();
const RUNS = [
  ...since(RELEASE.format8).map((commit) => ({ run: 'types' as const, commit })),
  ...Object.keys(PROGRAMS).map((commit) => ({ run: 'programs' as const, commit })),
  ...since(RELEASE.v020).flatMap((commit) =>
    (['clients', 'servers'] as const).map((run) => ({ run, commit })),
  ),
];

/** These tests build or unpack another commit, and so are not about the code that the release's entry points lead to. */
const NEEDS_GIT = /earlier-release|'archive'|cloneRepository/;
/** The tests with this title lint the Python and Go sources. */
const LINT = 'sources pass';

async function passes(run: 'clients' | 'servers', commit: string): Promise<boolean> {
  const release = new Release(commit);
  if (run === 'clients') release.useTodaysClients();
  const tests = release
    .files('{adapters,cli,client,clients}/**/*.test.ts')
    .filter((test) => paths.length === 0 || paths.some((path) => test.startsWith(path)))
    .filter((test) => !NEEDS_GIT.test(release.read(test)))
    .filter((test) =>
      run === 'clients'
        ? release.isOfPublicCode(test)
        : /(use|start)Cluster|lusterForFile/.test(release.read(test)),
    );
  const label = `[${run} ${commit}] `;
  const empty = paths.filter((path) => !tests.some((test) => test.startsWith(path)));
  if (tests.length === 0 || empty.length > 0) {
    say(`${label}has no test below ${empty.join(', ')}`);
    return false;
  }
  const excepted = (EXCEPTIONS[commit] ?? []).filter(({ runs }) => runs.includes(run));
  for (const { title, why } of excepted) say(`${label}left out: ${title}\n  ${why}`);
  for (const { title } of excepted) if (title.startsWith('test_')) release.leaveOutPythonTest(title);
  const titles = [LINT, ...excepted.map(({ title }) => title.replaceAll(/\W/g, '\\$&'))];
  // A released test that depends on timing cannot be mended, so it gets a second try.
  const vitest = ['vitest', 'run', '--retry=1', `--testNamePattern=^(?!.*(${titles.join('|')}))`, ...tests];
  const reporters = ['--reporter=default', `--reporter=${join(ROOT, 'tools/testing/strict-reporter.ts')}`];
  const env = { PATH: `${join(ROOT, 'node_modules/.bin')}:${SEARCH_PATH}` };
  return (await runLabelled(label, ['env', '-C', release.root, ...vitest, ...reporters], env)) === 0;
}

const PUBLIC_OR_HELPER = /\/testing\/|\/(index|client|express-[\w-]+|keyv|unstorage)\.ts$/;
/** Keyv's suite is no longer among the dependencies. */
const LIBRARY = /^(?!\.|@circlet\/|@keyv\/test-suite)/;

/** Compiles a release's examples, and those of its tests that import no non-public module, against today's types. */
function compiles(commit: string): boolean {
  const release = new Release(commit);
  release.useTodaysClients();
  const importsOf = (test: string): string[] => release.read(test).match(/(?<= from ').+(?=';)/g) ?? [];
  const tests = release
    .files('{adapters,client/src,cli/src/client}/**/*.test.ts')
    .filter((test) => importsOf(test).every((from) => PUBLIC_OR_HELPER.test(from) || LIBRARY.test(from)));
  const files = [...release.files('examples/{leader,recipes,shop}/*.ts'), ...tests];
  // The release's workspaces may have the names and versions of today's.
  const config = { extends: './tsconfig.base.json', compilerOptions: { deduplicatePackages: false }, files };
  writeFileSync(join(release.root, 'tsconfig.json'), JSON.stringify(config));
  const { stdout, status, error } = spawnSync(join(ROOT, 'node_modules/.bin/tsc'), ['--pretty', 'false'], {
    cwd: release.root,
    encoding: 'utf8',
  });
  if (error) throw error;
  say(`[types] ${files.length} files of ${commit}\n${stdout}`.trimEnd());
  return status === 0;
}

function say(text: string): void {
  process.stdout.write(`${text}\n`);
}

const chosen = RUNS.filter(
  ({ run, commit }) => run === (values.only ?? run) && commit === (values.release ?? commit),
);
if (chosen.length === 0)
  throw new Error(
    `--only and --release must match one of: ${RUNS.map(({ run, commit }) => `${run} ${commit}`).join(', ')}`,
  );
const failed: string[] = [];
for (const { run, commit } of chosen) {
  const hasPassed =
    run === 'types'
      ? compiles(commit)
      : await (run === 'programs' ? programsWork(commit) : passes(run, commit));
  if (!hasPassed) failed.push(`${run} ${commit}`);
}
if (failed.length > 0) {
  process.stderr.write(`FAILED: ${failed.join(', ')}\n`);
  process.exitCode = 1;
}
