import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { previousReleaseIn } from '@circlet/cluster/testing/earlier-release.ts';
import { startCluster } from '@circlet/cluster/testing.ts';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { RELEASE } from '@circlet/shared/testing/releases.ts';
import { runLabelled } from '../scripts/run-labelled.ts';
import { ROOT } from './release.ts';

/** The releases that have a program in each language, with the name of those files. */
export const PROGRAMS: Readonly<Record<string, string>> = {
  [RELEASE.v030]: '0.3.0',
  [RELEASE.v040]: '0.4.0',
};

const SOURCES = join(import.meta.dirname, 'programs');

/** Runs a release's programs on its own clients, which shows that they are of that release, and then on today's. */
export async function programsWork(commit: string): Promise<boolean> {
  const folder = mkdtempSync(join(tmpdir(), 'circlet-programs-'));
  atExit(() => rmSync(folder, { recursive: true }));
  const program = join(SOURCES, PROGRAMS[commit] ?? commit);
  const python = join(folder, 'venv/bin/python');
  const pinned = [join(ROOT, 'clients/python/testing'), SOURCES].flatMap((each) => [
    '-r',
    join(each, 'requirements.txt'),
  ]);
  const install = [
    ['python3', '-m', 'venv', 'venv'],
    [python, '-m', 'pip', 'install', '--quiet', '--disable-pip-version-check', '--no-compile', ...pinned],
  ];
  if (!(await allPass(`[programs ${commit}] `, folder, install))) return false;

  await using cluster = await startCluster();
  const released = previousReleaseIn(folder, commit);
  for (const [whose, root] of [
    ['its own', released],
    ["today's", ROOT],
  ] as const) {
    const project = join(folder, root === ROOT ? 'today' : 'released');
    writeProject(project, program, root);
    const commands = [
      [join(ROOT, 'node_modules/.bin/tsc'), '--pretty', 'false'],
      [python, '-m', 'mypy', '--strict', '--no-error-summary', 'main.py'],
      [python, '-B', 'main.py'],
      ['go', 'run', '-buildvcs=false', '.'],
    ];
    const label = `[programs ${commit} on ${whose} clients] `;
    const env = { CIRCLET_URL: cluster.url, PYTHONPATH: join(root, 'clients/python') };
    if (!(await allPass(label, project, commands, env))) return false;
    process.stdout.write(`${label}TypeScript, Python and Go pass\n`);
  }
  return true;
}

/** Writes a project whose three programs import the clients of the checkout at `root`. */
function writeProject(project: string, program: string, root: string): void {
  mkdirSync(project);
  for (const ending of ['py', 'go']) copyFileSync(`${program}.${ending}`, join(project, `main.${ending}`));
  const module = `module example\ngo 1.23\nrequire circlet v0.0.0\nreplace circlet => "${root}/clients/go"\n`;
  writeFileSync(join(project, 'go.mod'), module);
  // A line that a later release has broken must have compiled in its own.
  const source = readFileSync(`${program}.ts`, 'utf8');
  writeFileSync(
    join(project, 'main.mts'),
    root === ROOT ? source : source.replaceAll('@ts-expect-error', ''),
  );
  const paths = {
    'circlet/client': [`${root}/client/src/index.ts`],
    'circlet/*': [`${root}/client/adapters/*.ts`, `${root}/adapters/*.ts`],
  };
  const config = { extends: `${root}/tsconfig.base.json`, compilerOptions: { paths }, files: ['main.mts'] };
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify(config));
}

async function allPass(
  label: string,
  cwd: string,
  commands: readonly (readonly string[])[],
  env: NodeJS.ProcessEnv = {},
): Promise<boolean> {
  for (const command of commands)
    if ((await runLabelled(label, ['env', '-C', cwd, ...command], env)) !== 0) return false;
  return true;
}
