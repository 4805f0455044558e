/** `npm run docs:performance` measures the figures of docs/performance.md, and writes its tables and charts. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { Argument, Command } from 'commander';
import { NATS_MANIFEST, natsImageIn, natsServerOf } from '../../../deploy/testing/shipped-nats.ts';
import { ROOT } from '../../docs/repository-files.ts';
import { print } from '../runner/report.ts';
import { filesOf, PAGE, PUBLISHED } from './page.ts';
import { currentSetup, isCurrent, readRun, saveRun } from './run.ts';
import { SECTIONS } from './sections/index.ts';

await new Command('docs:performance')
  .description(
    'Measures the sections that this code still lacks on this machine, and rewrites their tables in docs/performance.md.\n' +
      'All take about 90 minutes, and need root, strace, libfuse3 and Go. After an interruption, run it again.',
  )
  .addArgument(
    new Argument('[sections...]', 'measure only these, even if they are current').choices(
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
  process.env['CIRCLET_NATS_SERVER'] ??= natsServerOf(
    natsImageIn(readFileSync(join(ROOT, NATS_MANIFEST), 'utf8')),
  );
  const setup = currentSetup();
  const run = readRun(PUBLISHED);
  const chosen = SECTIONS.filter(({ name }) =>
    names.length === 0 ? !isCurrent(run[name], setup) : names.includes(name),
  );
  for (const [n, section] of chosen.entries()) {
    print(`\nMeasuring ${section.name}, section ${n + 1} of ${chosen.length}.`);
    const samples = await section.measure();
    // A benchmark sets the exit code if requests have failed that must not.
    if (process.exitCode) throw new Error(`requests failed in the section ${section.name}`);
    run[section.name] = { ...setup, figures: Object.fromEntries(samples) };
    saveRun(PUBLISHED, run);
    for (const table of Object.values(section.tables(samples))) print(`\n${table}`);
  }
  // The saved figures are rounded, and the page must follow from them.
  for (const [path, text] of filesOf(readFileSync(PAGE, 'utf8'), readRun(PUBLISHED), SECTIONS)) {
    writeFileSync(path, text);
    print(`Wrote ${relative(ROOT, path)}.`);
  }
  print(
    'Check that the text around the tables, the README and docs/operations/sizing.md still agree with them.',
  );
}
