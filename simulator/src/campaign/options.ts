import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { HOURS_MIN } from './bench.ts';

/** The parsed command line of `npm run sim`. */
export type Command =
  | { readonly kind: 'help' }
  | { readonly kind: 'bench' }
  | ({ readonly kind: 'one' } & OneOptions)
  | ({ readonly kind: 'campaign' } & CampaignChoice);

export interface OneOptions {
  /** A seed to draw a plan from, or a plan file. */
  readonly source: { readonly seed: number } | { readonly file: string };
  readonly story: boolean;
  /** The most runs that shrinking may take; undefined to skip shrinking. */
  readonly minimiseRuns: number | undefined;
}

export interface CampaignChoice {
  readonly from: number;
  /** If undefined, as many seeds as fit in `seconds`. */
  readonly seeds: number | undefined;
  readonly seconds: number | undefined;
  readonly jobs: number;
  /** A given file, the default file for the current code, or none. */
  readonly ledger: { readonly file: string } | 'default' | 'none';
  readonly again: boolean;
}

export class UsageError extends Error {
  override name = 'UsageError';
}

const SEEDS_DEFAULT = 200;
/** A run takes about a second, so this keeps shrinking to a tolerable wait. */
const MINIMISE_RUNS_DEFAULT = 1000;

export const HELP = `npm run sim -- [options]

Simulates clusters in virtual time and checks their invariants. Each seed determines a cluster, its clients and its faults.
The same seed on the same code gives exactly the same run.

a campaign (without --seed, --plan or --bench)
  --seeds N       how many seeds (${SEEDS_DEFAULT}; with --seconds, as many as fit)
  --from S        the first seed (1); from 1000000000 on, every seed has transactions
  --seconds T     start no more seeds after T seconds
  --jobs J        worker processes (one per CPU: ${availableParallelism()})
  --ledger FILE   record finished seeds here and skip those already in it (one file per code version in simulator/ledger)
  --no-ledger     skip no seeds and record none
  --again         also run the seeds that are in the ledger

one run
  --seed S        run one seed
  --plan FILE     run a plan that --minimise wrote
  --story         print every request, response and fault, and the nodes that stored each write
  --minimise      shrink a failing plan, print its story, and save it in simulator/failures
  --runs N        how many runs --minimise may take (${MINIMISE_RUNS_DEFAULT})

  --bench         measure simulated hours per CPU-minute at 10 operations a second (minimum: ${HOURS_MIN})
  --help

Exit code 0: passed; 1: a violation was found, or --bench is too slow; 2: could not run; 130: interrupted.
`;

const OPTIONS = {
  seed: { type: 'string' },
  plan: { type: 'string' },
  story: { type: 'boolean' },
  minimise: { type: 'boolean' },
  runs: { type: 'string' },
  seeds: { type: 'string' },
  from: { type: 'string' },
  jobs: { type: 'string' },
  seconds: { type: 'string' },
  ledger: { type: 'string' },
  'no-ledger': { type: 'boolean' },
  again: { type: 'boolean' },
  bench: { type: 'boolean' },
  help: { type: 'boolean', short: 'h' },
} as const;

type OptionName = keyof typeof OPTIONS;
type Values = ReturnType<typeof parse>;

const ONE: readonly OptionName[] = ['seed', 'plan', 'story', 'minimise', 'runs'];
const CAMPAIGN: readonly OptionName[] = ['seeds', 'from', 'jobs', 'seconds', 'ledger', 'no-ledger', 'again'];

export function readOptions(args: readonly string[]): Command {
  const values = parse(args);
  if (values.help) return { kind: 'help' };
  if (values.bench) {
    refuse(values, [...ONE, ...CAMPAIGN], 'cannot be used with --bench');
    return { kind: 'bench' };
  }
  if (values.seed === undefined && values.plan === undefined) {
    refuse(values, ONE, 'needs --seed or --plan');
    return { kind: 'campaign', ...campaign(values) };
  }
  refuse(values, CAMPAIGN, 'is for campaigns and cannot be used with --seed or --plan');
  return { kind: 'one', ...one(values) };
}

function parse(args: readonly string[]) {
  try {
    return parseArgs({ args: [...args], options: OPTIONS }).values;
  } catch (error) {
    const { message } = error as Error;
    const ambiguous = /^Option '(?<option>[^']+)' argument is ambiguous/.exec(message)?.groups;
    if (ambiguous !== undefined)
      throw new UsageError(`${ambiguous['option']} needs a value that does not begin with a dash.`);
    const [sentence] = message.split('. ');
    throw new UsageError(`${sentence}.`);
  }
}

function refuse(values: Values, names: readonly OptionName[], why: string): void {
  const name = names.find((option) => values[option] !== undefined);
  if (name !== undefined) throw new UsageError(`--${name} ${why}.`);
}

function one(values: Values): OneOptions {
  if (values.seed !== undefined && values.plan !== undefined) {
    throw new UsageError('--seed and --plan cannot be used together.');
  }
  if (values.runs !== undefined && !values.minimise) throw new UsageError('--runs needs --minimise.');
  return {
    source:
      values.plan === undefined ? { seed: integer('seed', values.seed, 0) ?? 0 } : { file: values.plan },
    story: values.story ?? false,
    minimiseRuns: values.minimise ? (integer('runs', values.runs, 1) ?? MINIMISE_RUNS_DEFAULT) : undefined,
  };
}

function campaign(values: Values): CampaignChoice {
  if (values.ledger !== undefined && values['no-ledger']) {
    throw new UsageError('--ledger and --no-ledger cannot be used together.');
  }
  const seconds = integer('seconds', values.seconds, 1);
  return {
    from: integer('from', values.from, 0) ?? 1,
    seeds: integer('seeds', values.seeds, 1) ?? (seconds === undefined ? SEEDS_DEFAULT : undefined),
    seconds,
    jobs: integer('jobs', values.jobs, 1) ?? availableParallelism(),
    ledger: values['no-ledger'] ? 'none' : values.ledger === undefined ? 'default' : { file: values.ledger },
    again: values.again ?? false,
  };
}

function integer(name: OptionName, text: string | undefined, min: number): number | undefined {
  if (text === undefined) return undefined;
  const value = Number(text);
  if (/^\d+$/.test(text) && Number.isSafeInteger(value) && value >= min) return value;
  throw new UsageError(`--${name} takes an integer of at least ${min}, not '${text}'.`);
}
