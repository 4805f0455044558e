import { type Counts, countsOf, failingSeeds, type SeedViolation, totals } from './counts.ts';
import { append, type LedgerEntry, read, remaining } from './ledger-file.ts';
import { runChunks } from './pool.ts';
import { Progress, type ProgressOptions } from './progress.ts';
import { chunksOf, includes, type SeedRange, sizeOf } from './seed-range.ts';
import type { SeedResult } from './seed-result.ts';
import { table } from './table.ts';

export interface CampaignOptions {
  readonly from: number;
  /** If undefined, as many seeds as fit in `seconds`. */
  readonly seeds: number | undefined;
  readonly seconds: number | undefined;
  readonly jobs: number;
  /** If undefined, no seed is skipped and none is recorded. */
  readonly ledger: { readonly path: string; readonly commit: string } | undefined;
  readonly again: boolean;
  readonly worker: URL;
  readonly print: (line: string) => void;
  readonly progress: ProgressOptions['stream'];
  /** Ends the campaign at once. Finished seeds stay in the ledger. */
  readonly interrupt: AbortSignal;
}

/** Chunks are small because a worker starts in half a second. A lost chunk costs at most ten seeds. */
const CHUNK_SEEDS = 10;
/** A seed takes seconds. One that takes this long is stuck, even on a busy machine. */
const SEED_MAX_MS = 600_000;

/** Runs the seeds that are not in the ledger and prints the results. Returns whether every seed passed. */
export async function campaign(options: CampaignOptions): Promise<boolean> {
  const wanted = { from: options.from, to: lastSeed(options) };
  const ledger = entriesOf(options);
  const missing = options.again ? [wanted] : remaining(ledger, options.ledger?.commit ?? '', wanted);
  const known = options.again ? [] : totals(ledger).violations.filter(({ seed }) => includes(wanted, seed));
  printKnown(options, wanted, missing, known);
  const ran = sizeOf(missing) === 0 ? totals([]) : await run(options, missing);
  for (const line of endTable(ledger, ran)) options.print(line);
  if (options.interrupt.aborted) options.print(resumeHint(options));
  return known.length === 0 && ran.violations.length === 0;
}

function lastSeed({ from, seeds }: CampaignOptions): number {
  return seeds === undefined ? Number.MAX_SAFE_INTEGER : from + seeds - 1;
}

function entriesOf({ ledger }: CampaignOptions): readonly LedgerEntry[] {
  return ledger === undefined ? [] : read(ledger.path).filter(({ commit }) => commit === ledger.commit);
}

async function run(options: CampaignOptions, missing: readonly SeedRange[]): Promise<Counts> {
  const { seeds, seconds, jobs, ledger, worker, interrupt } = options;
  const maxMs = seconds === undefined ? undefined : seconds * 1000;
  const total = seeds === undefined ? undefined : sizeOf(missing);
  const progress = new Progress({ total, maxMs, stream: options.progress });
  const ran: Counts[] = [];
  const stop = new AbortController();
  const timer = maxMs === undefined ? undefined : setTimeout(() => stop.abort(), maxMs);
  try {
    await runChunks({
      worker,
      jobs: Math.min(jobs, total ?? jobs),
      chunks: chunksOf(missing, Math.min(CHUNK_SEEDS, Math.ceil(sizeOf(missing) / jobs))),
      seedMaxMs: SEED_MAX_MS,
      stop: stop.signal,
      kill: interrupt,
      onResult: (result) => {
        progress.add(result);
        if (result.violations.length === 0) return;
        progress.clear();
        printFailure(options, countsOf(result).violations);
      },
      onChunk: (results) => {
        const counts = totals(results.map(countsOf));
        ran.push(counts);
        if (ledger !== undefined)
          append(ledger.path, { ...boundsOf(results), commit: ledger.commit, ...counts });
      },
    });
  } finally {
    clearTimeout(timer);
    progress.end();
  }
  return totals(ran);
}

function boundsOf(results: readonly SeedResult[]): SeedRange {
  return { from: results[0]?.seed ?? 0, to: results.at(-1)?.seed ?? 0 };
}

function printKnown(
  { print, ledger, seeds }: CampaignOptions,
  wanted: SeedRange,
  missing: readonly SeedRange[],
  known: readonly SeedViolation[],
): void {
  const done = sizeOf([wanted]) - sizeOf(missing);
  if (done > 0 && ledger !== undefined) {
    const doneSeeds = seeds === undefined ? `${done} seeds` : `${done} of ${seeds} seeds`;
    print(
      `${doneSeeds} are in ${ledger.path}${missing.length === 0 ? ': nothing to run' : ''} (--again reruns them)`,
    );
  }
  for (const seed of failingSeeds({ violations: known })) {
    printFailure(
      { print },
      known.filter((found) => found.seed === seed),
    );
  }
}

function printFailure(
  { print }: Pick<CampaignOptions, 'print'>,
  [first, ...others]: readonly SeedViolation[],
): void {
  if (first === undefined) return;
  const also = others.length === 0 ? '' : ` (and ${others.map(({ invariant }) => invariant).join(', ')})`;
  print(
    `seed ${first.seed} ${first.invariant === 'unfinished' ? 'could not run' : `violates ${first.invariant}`}${also}: ${first.what}\n  npm run sim -- --seed ${first.seed}`,
  );
}

function endTable(ledger: readonly LedgerEntry[], ran: Counts): readonly string[] {
  const columns = [
    { title: 'this run', counts: ran },
    { title: 'whole ledger', counts: totals([...ledger, ran]) },
  ].filter(({ counts }) => counts.seeds > 0);
  if (columns.length === 0) return ['No seed was run.'];
  return table(ledger.length === 0 ? columns.slice(0, 1) : columns);
}

function resumeHint({ ledger }: CampaignOptions): string {
  return ledger === undefined
    ? 'Interrupted. Nothing was recorded (--no-ledger), so the same command starts over.'
    : `Interrupted. Finished seeds are in ${ledger.path}: run the same command to resume.`;
}
