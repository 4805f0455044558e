import { randomInt } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { markdownTable } from '../docs/markdown-table.ts';
import { runLabelled } from './run-labelled.ts';

/**
 * `npm run verify [-- STEP...]`: the checks that take too long for every change. A failure stops no other step.
 * It exits with 1 if one failed or lacked a program, and otherwise with 2 if the audit got no report.
 */
interface Step {
  readonly name: string;
  /** By default, the npm script of the step's name. */
  readonly command?: string;
  readonly note?: string;
}

const SEEDS = 200;
const SLOWEST_FILES = 20;
const NOT_AUDITED = 'NOT AUDITED: the registry gave no report';
const firstSeed = randomInt(10_000_000, 1_000_000_000);

const PROGRAMS: Step = { name: 'programs', command: 'node tools/scripts/ensure-programs.ts --all' };
/** It takes about as long as the other steps together, and runs beside them. */
const LONG_TESTS: Step = { name: 'test:long' };
const OTHERS: readonly Step[] = [
  { name: 'lint:workflows' },
  { name: 'audit' },
  { name: 'test:kubernetes' },
  { name: 'schemathesis' },
  { name: 'generated-clients', command: 'node tools/generated-clients/main.ts' },
  {
    name: 'sim',
    command: `npm run sim -- --no-ledger --from ${firstSeed} --seeds ${SEEDS}`,
    note: ` (seeds ${firstSeed} to ${firstSeed + SEEDS - 1})`,
  },
  { name: 'sim:mutants' },
];

const names = [PROGRAMS, LONG_TESTS, ...OTHERS].map(({ name }) => name);
const wanted = process.argv.length > 2 ? process.argv.slice(2) : names;
const unknown = wanted.find((name) => !names.includes(name));
if (unknown !== undefined) {
  process.stderr.write(`verify: there is no step "${unknown}". The steps are ${names.join(', ')}.\n`);
  process.exit(1);
}

const folder = mkdtempSync(join(tmpdir(), 'circlet-verify-'));
atExit(() => rmSync(folder, { recursive: true }));
const timesFile = join(folder, 'times');
writeFileSync(timesFile, '');

const rows: [step: string, verdict: string, minutes: string][] = [];
await runInTurn([PROGRAMS]);
await Promise.all([runInTurn([LONG_TESTS]), runInTurn(OTHERS)]);

printSlowestFiles();
const table = markdownTable(['Step', 'Result', 'Minutes'], [...rows, ['total', '', minutesSince(0)]]);
process.stdout.write(`\n${table}\n`);
const verdicts = new Set(rows.map(([, verdict]) => verdict));
if (verdicts.has('FAILED')) process.exitCode = 1;
else if (verdicts.has(NOT_AUDITED)) process.exitCode = 2;

async function runInTurn(steps: readonly Step[]): Promise<void> {
  for (const step of steps.filter(({ name }) => wanted.includes(name))) {
    const beganMs = performance.now();
    rows.push([step.name + (step.note ?? ''), await verdictOf(step), minutesSince(beganMs)]);
  }
}

async function verdictOf({ name, command = `npm run ${name}` }: Step): Promise<string> {
  process.stdout.write(`\nverify: ${command}\n`);
  // tools/testing/strict-reporter.ts reads both variables.
  const env = { CI: 'true', VERIFY_TIMES_FILE: timesFile };
  const status = await runLabelled(`[${name}] `, command.split(' '), env);
  if (status === 0) return 'passed';
  return name === 'audit' && status === 2 ? NOT_AUDITED : 'FAILED';
}

function printSlowestFiles(): void {
  const lines = readFileSync(timesFile, 'utf8').split('\n').slice(0, -1);
  const slowest = lines
    .toSorted((a, b) => Number.parseFloat(b) - Number.parseFloat(a))
    .slice(0, SLOWEST_FILES);
  if (slowest.length > 0) process.stdout.write(`\nThe slowest test files:\n${slowest.join('\n')}\n`);
}

function minutesSince(beganMs: number): string {
  return ((performance.now() - beganMs) / 60_000).toFixed(1);
}
