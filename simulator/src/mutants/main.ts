import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';
import { parseArgs, promisify } from 'node:util';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { type Mutant, MUTANTS } from './mutants.ts';
import { NamedTests } from './named-test.ts';
import type { Trial } from './trial.ts';

/**
 * `npm run sim:mutants`: runs each mutant against the seeds, or against its named test, and fails if one survives.
 */
const USAGE = '  npm run sim:mutants [-- --seconds N --jobs J NAME...]\n';
const { values, positionals } = parseOptions();
if (values.help) {
  process.stdout.write(
    `Checks that the seeds or a named test detect each deliberately injected bug.\n${USAGE}`,
  );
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

/** The seed that last killed each mutant. It is tried first, which saves the search as long as it still kills. */
const SEEDS_FILE = here('killing-seeds.json');
const killingSeeds: Record<string, number> = JSON.parse(readFileSync(SEEDS_FILE, 'utf8'));
let hasNewSeeds = false;

/** Returns the mutant's own seed, and then the others', because a seed that reaches a rare state often kills several. */
function promisingSeeds(mutant: string): ReadonlySet<number> {
  return new Set([killingSeeds[mutant] ?? 1, ...Object.values(killingSeeds).toSorted((a, b) => a - b)]);
}

function rememberSeed(mutant: string, seed: number): void {
  if (killingSeeds[mutant] === seed) return;
  killingSeeds[mutant] = seed;
  hasNewSeeds = true;
  const names = MUTANTS.map(({ name }) => name).toSorted();
  writeFileSync(SEEDS_FILE, `${JSON.stringify(killingSeeds, names, 2)}\n`);
}

// Every trial loads the same sources. Node checks a cached file against its text, so it never reuses a mutated one.
process.env['NODE_COMPILE_CACHE'] ??= here('../../../.scratch/compile-cache');

/** A trial checks its budget only between seeds, so one that outlasts it by this much is stuck in a seed. */
const timeout = Math.ceil(4 * seconds + 120) * 1000;

/** Returns undefined if the trial had to be killed. */
async function trialOf(args: readonly string[], mutant?: string): Promise<Trial | undefined> {
  const all = [...process.execArgv, ...args];
  const running = promisify(execFile)(process.execPath, all, {
    env: { ...process.env, CIRCLET_MUTANT: mutant },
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
  trialOf(
    ['--import', here('inject.ts'), here('trial.ts'), ...[seconds, ...promisingSeeds(name)].map(String)],
    name,
  );

const unmutatedSeeds = new Map<number, Promise<Trial | undefined>>();

/** Returns whether the seed also fails without a mutant, in which case its failure proves nothing. */
async function failsAnyway(seed: number): Promise<boolean> {
  const run = unmutatedSeeds.get(seed) ?? trialOf([here('trial.ts'), '--seed', String(seed)]);
  unmutatedSeeds.set(seed, run);
  const trial = await run;
  return trial === undefined || trial.violation !== undefined;
}

interface Verdict {
  readonly isKilled: boolean;
  readonly text: string;
}

async function verdictOfSeeds(mutant: Mutant): Promise<Verdict> {
  const trial = await runMutant(mutant);
  if (trial === undefined)
    return { isKilled: false, text: `DOES NOT COUNT: a seed did not end within ${timeout / 1000} s` };
  const { violation, seed } = trial;
  const cost = `${trial.seeds} seeds, ${trial.cpuSeconds.toFixed(1)} s`.padEnd(20);
  if (violation === undefined) return { isKilled: false, text: `${cost} NOT FOUND (${mutant.breaks})` };
  if (await failsAnyway(seed))
    return { isKilled: false, text: `${cost} DOES NOT COUNT: seed ${seed} also fails without the mutant` };
  rememberSeed(mutant.name, seed);
  return { isKilled: true, text: `${cost} ${violation.invariant.padEnd(8)} ${violation.what.slice(0, 90)}` };
}

const survivors = new Set<string>();
const times: { readonly name: string; readonly ms: number }[] = [];

function report(name: string, { isKilled, text }: Verdict): void {
  print(`${name.padEnd(30)} ${text}`);
  if (!isKilled) survivors.add(name);
}

async function judge({ name }: Mutant, verdict: () => Promise<Verdict>): Promise<void> {
  const beganMs = performance.now();
  report(name, await verdict());
  times.push({ name, ms: performance.now() - beganMs });
}

async function runNamedTests(): Promise<void> {
  const named = wanted.flatMap((mutant) => (mutant.killedBy ? { mutant, test: mutant.killedBy } : []));
  if (named.length === 0) return;
  await using tests = await NamedTests.start();
  for (const { mutant, test } of named)
    await judge(mutant, async () => {
      const isKilled = (await tests.runWith(mutant, test)) === 'failed';
      const text = `${'named test'.padEnd(20)} ${isKilled ? test.file : `NOT FOUND (${mutant.breaks})`}`;
      return { isKilled, text };
    });
  // This comes last, so that it also fails if a mutant has stayed in one of Vitest's caches.
  print('Running the named tests without the mutants');
  const outcomeOf = await tests.run(named.map(({ test }) => test));
  for (const { mutant, test } of named.filter((each) => outcomeOf(each.test) !== 'passed')) {
    const text = `DOES NOT COUNT: without the mutant, its test in ${test.file} is ${outcomeOf(test)}`;
    report(mutant.name, { isKilled: false, text });
  }
}

const waiting = wanted.filter(({ killedBy }) => killedBy === undefined).values();
async function runJob(job: number): Promise<void> {
  if (job === 0) await runNamedTests();
  for (const mutant of waiting) await judge(mutant, () => verdictOfSeeds(mutant));
}
await Promise.all(Array.from({ length: jobs }, (_, job) => runJob(job)));

print('\nThe slowest mutants:');
for (const { name, ms } of times.toSorted((a, b) => b.ms - a.ms).slice(0, 10))
  print(`${Math.round(ms / 1000)} s\t${name}`);
if (hasNewSeeds) print(`\nCommit ${SEEDS_FILE}, so that the next run need not search for these seeds.`);
print(`\n${wanted.length - survivors.size} of ${wanted.length} found`);
if (survivors.size > 0) print(`Survivors: ${[...survivors].join(', ')}`);
process.exitCode = survivors.size === 0 ? 0 : 1;
