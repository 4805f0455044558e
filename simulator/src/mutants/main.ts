import { execFile } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';
import { parseArgs, promisify } from 'node:util';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { type Mutant, MUTANTS } from './mutants.ts';
import type { Trial } from './trial.ts';

/**
 * `npm run sim:mutants`: reports which mutants the simulator detects, by which invariant, and at what cost.
 */
const USAGE = '  npm run sim:mutants [-- --seconds N --jobs J NAME...]\n';
const { values, positionals } = parseOptions();
if (values.help) {
  process.stdout.write(`Checks that the simulator detects deliberately injected bugs.\n${USAGE}`);
  process.exit();
}
const seconds = Number(values.seconds);
if (!(seconds > 0 && Number.isFinite(seconds)))
  refuse(`--seconds takes a number above 0, not "${values.seconds}"`);
const jobs = Number(values.jobs);
if (!(jobs >= 1 && Number.isSafeInteger(jobs)))
  refuse(`--jobs takes an integer of at least 1, not "${values.jobs}"`);
const unknown = positionals.find((name) => !MUTANTS.some((mutant) => mutant.name === name));
if (unknown !== undefined) refuse(`there is no mutant "${unknown}"`);
const wanted = MUTANTS.filter(({ name }) => positionals.length === 0 || positionals.includes(name));

function parseOptions() {
  try {
    return parseArgs({
      allowPositionals: true,
      options: {
        /** The CPU seconds after which a mutant counts as not found. */
        seconds: { type: 'string', default: '180' },
        /** How many mutants to test in parallel. */
        jobs: { type: 'string', default: String(availableParallelism()) },
        help: { type: 'boolean', short: 'h' },
      },
    });
  } catch (error) {
    return refuse(error instanceof Error ? error.message : String(error));
  }
}

function refuse(why: string): never {
  process.stderr.write(`sim:mutants: ${why}\n${USAGE}`);
  process.exit(2);
}

const here = (file: string) => fileURLToPath(new URL(file, import.meta.url));
const print = (line: string) => process.stdout.write(`${line}\n`);

/** A trial checks its budget only between seeds, so one that outlasts it by this much is stuck in a seed. */
const timeout = Math.ceil(4 * seconds + 120) * 1000;

/** Returns undefined if the trial had to be killed. */
async function trialOf(
  args: readonly string[],
  env: NodeJS.ProcessEnv = process.env,
): Promise<Trial | undefined> {
  const all = [...process.execArgv, ...args];
  const running = promisify(execFile)(process.execPath, all, {
    env,
    maxBuffer: 2 ** 26,
    timeout,
    killSignal: 'SIGKILL',
  });
  try {
    const { stdout } = await running.finally(atExit(() => running.child.kill('SIGKILL')));
    return JSON.parse(stdout) as Trial;
  } catch (error) {
    if (running.child.killed) return undefined;
    throw error;
  }
}

const runMutant = ({ name }: Mutant) =>
  trialOf(['--import', here('inject.ts'), here('trial.ts'), String(seconds)], {
    ...process.env,
    CIRCLET_MUTANT: name,
  });

/** Returns whether the seed also fails without a mutant, in which case its failure proves nothing. */
async function failsAnyway(seed: number): Promise<boolean> {
  const trial = await trialOf([here('trial.ts'), '--seed', String(seed)]);
  return trial === undefined || trial.violation !== undefined;
}

interface MutantResult {
  readonly mutant: Mutant;
  readonly trial: Trial;
  readonly isFound: boolean;
}

const trials: MutantResult[] = [];
const waiting = [...wanted];
async function worker(): Promise<void> {
  for (let mutant = waiting.shift(); mutant !== undefined; mutant = waiting.shift()) {
    const trial = await runMutant(mutant);
    if (trial === undefined) {
      print(`${mutant.name.padEnd(30)} DOES NOT COUNT: a seed did not end within ${timeout / 1000} s`);
      continue;
    }
    const isInconclusive = trial.violation !== undefined && (await failsAnyway(trial.seed));
    const result = { mutant, trial, isFound: trial.violation !== undefined && !isInconclusive };
    trials.push(result);
    const cost = `${trial.seeds} seeds, ${trial.cpuSeconds.toFixed(1)} s`;
    const verdict = isInconclusive
      ? `DOES NOT COUNT: seed ${trial.seed} also fails without the mutant`
      : verdictOn(result);
    print(`${mutant.name.padEnd(30)} ${cost.padEnd(20)} ${verdict}`);
  }
}
function verdictOn({ mutant, trial: { violation } }: MutantResult): string {
  if (violation === undefined) return `NOT FOUND (${mutant.breaks})`;
  return `${violation.invariant.padEnd(8)} ${violation.what.slice(0, 90)}`;
}
await Promise.all(Array.from({ length: jobs }, worker));

const found = trials.filter(({ isFound }) => isFound);
const sorted = found.map(({ trial }) => trial.cpuSeconds).toSorted((a, b) => a - b);
const median = sorted[Math.floor(sorted.length / 2)] ?? Number.NaN;
print(
  `\n${found.length} of ${wanted.length} found (${((found.length / wanted.length) * 100).toFixed(0)} %), median ${median.toFixed(1)} CPU seconds`,
);
process.exitCode = found.length >= 0.95 * wanted.length ? 0 : 1;
