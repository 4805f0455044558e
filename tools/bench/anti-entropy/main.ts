import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command } from 'commander';
import { Differences } from './differences.ts';
import { buildTrees, fill } from './fill.ts';
import { type Initiator, type RepairResult, measure, measureQuiet, type QuietResult } from './measure.ts';
import { Pair } from './pair.ts';
import { count, ms, table } from './table.ts';

/**
 * `npm run bench:anti-entropy`: what it costs two owners with n keys to confirm that they are equal, and to
 * converge when d keys differ. Messages, bytes and virtual time are deterministic for the same options; CPU
 * time depends on the machine.
 */
const numbers = (list: string) => list.split(',').filter(Boolean).map(Number);
const options = new Command('bench:anti-entropy')
  .option('--keys <n>', 'keys on each owner', Number, 1_000_000)
  .option(
    '--differing <list>',
    'numbers of differing keys, one measurement each',
    numbers,
    [0, 1, 100, 10_000],
  )
  .option(
    '--growth <list>',
    'smaller store sizes, each measured with 100 differing keys; "" for none',
    numbers,
    [10_000, 100_000],
  )
  .parse()
  .opts<{ keys: number; differing: readonly number[]; growth: readonly number[] }>();

if (options.differing.some((d) => d > options.keys)) throw new Error('--differing must not exceed --keys');

const print = (line: string) => process.stdout.write(`${line}\n`);
const GROWTH_DIFFERING = 100;

interface Results {
  readonly quiet: QuietResult | undefined;
  readonly measured: readonly RepairResult[];
}

/** Creates both stores, measures them and deletes them. */
function run(keys: number, differing: readonly number[]): Results {
  const directory = mkdtempSync(join(tmpdir(), 'circlet-anti-entropy-'));
  const pair = new Pair(directory);
  try {
    const beganMs = performance.now();
    fill(pair, keys);
    const filledMs = performance.now();
    const built = buildTrees(pair, keys);
    const perMillion = built.cpuMs / pair.owners.length / (keys / 1e6);
    print(
      `${count(keys)} keys: filled in ${count((filledMs - beganMs) / 1000)} s; trees built in ` +
        `${count(built.virtualMs / 1000)} virtual s, ${count(perMillion)} ms CPU per million rows per owner`,
    );
    const differences = new Differences(pair, keys);
    const quiet = differing.includes(0) ? measureQuiet(pair) : undefined;
    const measured: RepairResult[] = [];
    // Warm-up, not reported: the first exchange in a process includes JIT compilation.
    measure(pair, differences, { keys, differing: GROWTH_DIFFERING, kind: 'missing', begins: 'ahead' });
    for (const d of differing.filter((each) => each > 0)) {
      for (const kind of ['missing', 'older'] as const) {
        for (const begins of ['ahead', 'behind'] as const satisfies readonly Initiator[])
          measured.push(measure(pair, differences, { keys, differing: d, kind, begins }));
      }
    }
    return { quiet, measured };
  } finally {
    for (const { store } of pair.owners) store.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

function rowOf(result: RepairResult): readonly string[] {
  return [
    ...[result.keys, result.differing].map(count),
    result.kind,
    result.begins,
    ...[result.rounds, result.messages, result.frames, result.bytes, result.leastBytes].map(count),
    (result.bytes / result.leastBytes).toFixed(2),
    count(result.states),
    ...[result.aheadMs, result.behindMs, result.framesMs].map(ms),
    count(result.virtualMs),
  ];
}

const COST_COLUMNS =
  'n,d,kind,begins,rounds,messages,frames,bytes,least,ratio,states,ahead ms,behind ms,frames ms,virtual ms';
const KINDS = ['treeRoots', 'treeNodes', 'treeRows', 'rowsRequest', 'rowsResponse'] as const;

/** Returns the bytes per differing key, broken down by message kind. */
function byteBreakdownOf(result: RepairResult): readonly string[] {
  const each = (bytes: number) => (bytes / result.differing).toFixed(1);
  const known = KINDS.map((kind) => result.bytesOf[kind] ?? 0);
  const headers = result.bytes - known.reduce((sum, bytes) => sum + bytes, 0);
  const names = [count(result.keys), count(result.differing), result.kind, result.begins];
  return [...names, ...[...known, headers, result.bytes, result.leastBytes].map(each)];
}

const smaller = options.growth
  .filter((keys) => keys >= GROWTH_DIFFERING && keys < options.keys)
  .map((keys) => run(keys, [GROWTH_DIFFERING]));
const { quiet, measured } = run(options.keys, options.differing);
const grown = [...smaller.flatMap((each) => each.measured), ...measured];

if (quiet !== undefined) {
  const { rounds, counts, cpuMs } = quiet;
  print('\nequal owners (d = 0)');
  const cells = [counts.messages / rounds, counts.frames / rounds, counts.bytes / rounds, counts.states];
  print(
    table(
      ['rounds', 'messages/round', 'frames/round', 'bytes/round', 'states', 'ms CPU/round, both owners'],
      [
        [
          count(rounds),
          ...cells.map((each) => Number(each.toFixed(2)).toString()),
          (cpuMs / rounds).toFixed(2),
        ],
      ],
    ),
  );
}
print("\nd keys differ; CPU ms for each owner's event handling, and for encoding and decoding frames");
print(table(COST_COLUMNS.split(','), measured.map(rowOf)));
print('\nbytes per differing key');
print(
  table(['n', 'd', 'kind', 'begins', ...KINDS, 'headers', 'all', 'least'], measured.map(byteBreakdownOf)),
);
if (smaller.length > 0) {
  print(`\ngrowth with n, d = ${GROWTH_DIFFERING}`);
  const rows = grown.filter(({ differing }) => differing === GROWTH_DIFFERING);
  print(table(COST_COLUMNS.split(','), rows.map(rowOf)));
}
