import { join, relative, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type { Plan } from '../swarm/plan.ts';
import { bench } from './bench.ts';
import { campaign } from './campaign.ts';
import { type Commit, commitOf } from './commit.ts';
import { defaultLedger } from './ledger-file.ts';
import { oneRun } from './one-run.ts';
import { type CampaignChoice, HELP, type OneOptions, readOptions, UsageError } from './options.ts';
import { readPlan } from './plan-file.ts';

/** The entry point of `npm run sim`; see `--help`. */
const ROOT = fileURLToPath(new URL('../../../', import.meta.url));
const WORKER = 'simulator/src/campaign/worker.ts';
/** The user's directory. npm runs scripts in the repository root. */
const CALLED_IN = process.env['INIT_CWD'] ?? process.cwd();

// Loaded on demand, because a campaign runs the simulation only in its workers.
const loadRunPlan = async () => (await import('../swarm/run-plan.ts')).runPlan;

async function main(): Promise<number> {
  const command = readOptions(process.argv.slice(2));
  if (command.kind === 'one') return runOne(command);
  if (command.kind === 'campaign') return runCampaign(command);
  if (command.kind === 'bench') return runBench();
  process.stdout.write(HELP);
  return 0;
}

async function runBench(): Promise<number> {
  const { benchPlan } = await import('../swarm/bench-plan.ts');
  return bench(benchPlan, await loadRunPlan(), print) ? 0 : 1;
}

async function runOne({ source, story, minimiseRuns }: OneOptions): Promise<number> {
  const plan = 'seed' in source ? await planOfSeed(source.seed) : readPlan(resolve(CALLED_IN, source.file));
  const failureFile = fromHere(join(ROOT, `simulator/failures/seed-${plan.seed}.json`));
  const isPart = !('seed' in source);
  const options = { story, isPart, minimiseRuns, failureFile, print, progress: printError };
  return oneRun(plan, await loadRunPlan(), options) ? 0 : 1;
}

async function planOfSeed(seed: number): Promise<Plan> {
  const { drawPlan } = await import('../swarm/draw-plan.ts');
  try {
    return drawPlan(seed);
  } catch (error) {
    throw new Error(
      `No plan could be drawn for seed ${seed}, which is a bug in draw-plan.ts: ${messageOf(error)}`,
      {
        cause: error,
      },
    );
  }
}

async function runCampaign(choice: CampaignChoice): Promise<number> {
  const interrupt = new AbortController();
  // Not `once`: npm forwards the SIGINT that the terminal has already sent.
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => interrupt.abort());
  const passed = await campaign({
    ...choice,
    ledger: ledgerFor(choice.ledger),
    worker: pathToFileURL(join(ROOT, WORKER)),
    print,
    progress: process.stderr,
    interrupt: interrupt.signal,
  });
  if (!passed) return 1;
  return interrupt.signal.aborted ? 130 : 0;
}

function ledgerFor(choice: CampaignChoice['ledger']): { path: string; commit: string } | undefined {
  if (choice === 'none') return undefined;
  const commit: Commit | undefined = commitOf(ROOT, WORKER);
  if (commit === undefined) {
    throw new UsageError('No git commit was found, so seeds cannot be recorded: use --no-ledger.');
  }
  const path = choice === 'default' ? join(ROOT, defaultLedger(commit.id)) : resolve(CALLED_IN, choice.file);
  return { path: fromHere(path), commit: commit.id };
}

function fromHere(path: string): string {
  return relative(process.cwd(), path);
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

function printError(line: string): void {
  process.stderr.write(`${line}\n`);
}

// Exit quietly when the pipe closes, as in `npm run sim -- --seed 1 --story | head`.
process.stdout.on('error', () => process.exit());
try {
  process.exitCode = await main();
} catch (error) {
  printError(messageOf(error));
  if (error instanceof UsageError) printError('npm run sim -- --help lists the options.');
  process.exitCode = 2;
}
