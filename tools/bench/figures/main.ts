/** `npm run docs:performance` measures the figures of docs/performance.md, and writes its tables and charts. */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { Argument, Command } from 'commander';
import { ROOT } from '../../docs/repository-files.ts';
import { print } from '../runner/report.ts';
import { filesOf, PAGE, PUBLISHED } from './page.ts';
import { currentSetup, readRun, resumed, saveRun } from './run.ts';
import { SECTIONS } from './sections/index.ts';

/** A run stays here until it has all sections, so that the page never mixes two runs. */
const UNFINISHED = join(import.meta.dirname, 'unfinished.json');

await new Command('docs:performance')
  .description(
    'Measures the sections that this code still lacks on this machine, and rewrites docs/performance.md once it has all.\n' +
      'It takes about 100 minutes, and needs root, cgroups and etcd. After an interruption, run it again.',
  )
  .addArgument(
    new Argument('[sections...]', 'measure only these, even if the run has them').choices(
      SECTIONS.map(({ name }) => name),
    ),
  )
  .action(async (names: readonly string[], _: unknown, command: Command) => {
    try {
      await measureAndWrite(names);
    } catch (error) {
      command.error(`error: ${(error as Error).message}\nThe sections that were finished are kept.`);
    }
  })
  .parseAsync();

async function measureAndWrite(names: readonly string[]): Promise<void> {
  const saved = readRun(UNFINISHED) ?? readRun(PUBLISHED);
  const run = resumed(saved, currentSetup());
  if (saved !== undefined && run !== saved)
    print(
      `The run of commit ${saved.commit} had another version, other servers' code or another machine.\n` +
        `A new run begins, and the page changes only once it has all ${SECTIONS.length} sections.`,
    );
  const missing = () => SECTIONS.filter(({ name }) => run.sections[name] === undefined);
  const chosen = names.length === 0 ? missing() : SECTIONS.filter(({ name }) => names.includes(name));
  for (const [n, section] of chosen.entries()) {
    print(`\nMeasuring ${section.name}, section ${n + 1} of ${chosen.length}.`);
    const samples = await section.measure();
    // A benchmark sets the exit code if requests have failed that must not.
    if (process.exitCode) throw new Error(`requests failed in the section ${section.name}`);
    run.sections[section.name] = Object.fromEntries(samples);
    saveRun(UNFINISHED, run);
    for (const table of Object.values(section.tables(samples))) print(`\n${table}`);
  }
  const lacking = missing().map(({ name }) => name);
  if (lacking.length > 0)
    return print(`\nThe page is unchanged, because the run still lacks ${lacking.join(', ')}.`);

  mkdirSync(dirname(PUBLISHED), { recursive: true });
  saveRun(PUBLISHED, run);
  // The saved figures are rounded, and the page must follow from them.
  for (const [path, text] of filesOf(readFileSync(PAGE, 'utf8'), readRun(PUBLISHED) ?? run, SECTIONS)) {
    writeFileSync(path, text);
    print(`Wrote ${relative(ROOT, path)}.`);
  }
  rmSync(UNFINISHED, { force: true });
  print(
    'Check that the text around the tables, the README and docs/operations/sizing.md still agree with them.',
  );
}
