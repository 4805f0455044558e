import { assert } from '@circlet/shared/assert.ts';
import { encodeState } from '@circlet/shared/causality/state-codec.ts';
import { Writer } from '@circlet/shared/codec/bytes.ts';
import { decodeFrame, FrameBuilder } from '@circlet/shared/protocol/frame.ts';
import { type Message, schemaOf } from '@circlet/shared/protocol/message.ts';
import { Command } from 'commander';
import { aboveZero } from '../runner/flags.ts';
import type { Frame } from '../../../simulator/src/world/tap.ts';
import { ownCpuUs } from '../runner/cpu.ts';
import { print, printTable, type Row } from '../runner/report.ts';
import { IDS, KINDS, Owners, ROUND_MS, stateOf, type Write } from './owners.ts';

type Options = { keys: number; differing: readonly number[]; growth: readonly number[] };

const GROWTH_DIFFERING = 100;
const QUIET_ROUNDS = 12;
/** An exchange is over after this long without a message. */
const SETTLE_MS = 200;
/** The tag and the length that precede each message in a frame. */
const TAG_BYTES = 5;

const numbers = (list: string) => list.split(',').filter(Boolean).map(Number);
const sum = (figures: readonly number[]) => figures.reduce((total, figure) => total + figure, 0);

/**
 * What it costs two owners with n keys to confirm that they are equal, and to converge when d keys differ.
 * Messages, bytes and virtual time are deterministic for the same options; CPU time depends on the machine.
 */
export const preset = new Command('anti-entropy')
  .option('--keys <n>', 'keys on each owner', aboveZero, 1_000_000)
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
  .action(async ({ keys, differing, growth }: Options, command: Command) => {
    if (differing.some((d) => d > keys))
      command.error(`error: --keys must be at least each number of --differing (${differing.join(',')})`);
    const repairs = [];
    for (const smaller of growth.filter((n) => n >= GROWTH_DIFFERING && n < keys))
      repairs.push(...(await measureStores(smaller, [GROWTH_DIFFERING])));
    repairs.push(...(await measureStores(keys, differing)));
    printTable(
      "d of n keys differ; CPU ms for each owner's event handling, and for encoding and decoding frames",
      repairs.map(({ scenario, costs }) => ({ ...scenario, ...costs })),
    );
    printTable(
      'bytes per differing key',
      repairs.map(({ scenario, bytesPerKey }) => ({ ...scenario, ...bytesPerKey })),
    );
  });

async function measureStores(n: number, differing: readonly number[]) {
  using owners = new Owners();
  await owners.fill(n);
  const [beganMs, beganUs] = [owners.world.nowMs, ownCpuUs()];
  owners.start();
  const perMillionMs = ((ownCpuUs() - beganUs) / 2 / n) * 1000;
  print(
    `${n} keys: trees built in ${((owners.world.nowMs - beganMs) / 1000).toFixed(0)} virtual s, ${perMillionMs.toFixed(0)} ms CPU per million rows per owner`,
  );
  if (differing.includes(0)) printTable('equal owners (d = 0), per round', [measureQuiet(owners)]);

  // The lagging owner lacks a key, or holds the version that the other's write replaced. Overwrites cycle
  // through the keys, so that a key is not in the page cache merely from its last change.
  let [added, replaced] = [0, 0];
  const draws = {
    missing: (): Write => ({ n: n + added++, version: 1 }),
    older: (): Write => ({ n: replaced % n, version: 2 + Math.floor(replaced++ / n) }),
  };
  // The first exchange in a process includes JIT compilation, and is not reported.
  measureRepair(owners, Array.from({ length: GROWTH_DIFFERING }, draws.missing), 'ahead');
  const repairs = [];
  for (const d of differing.filter((each) => each > 0))
    for (const [kind, draw] of Object.entries(draws))
      for (const begins of ['ahead', 'behind'] as const)
        repairs.push({
          scenario: { n, d, kind, begins },
          ...measureRepair(owners, Array.from({ length: d }, draw), begins),
        });
  return repairs;
}

function measureQuiet({ world, cpuUs }: Owners): Row {
  const tap = world.tap({ kind: KINDS }, 'watch');
  cpuUs.ahead = cpuUs.behind = 0;
  world.run((QUIET_ROUNDS / 2) * ROUND_MS);
  tap.stop();
  const totals = {
    ...countsOf(tap.frames),
    'ms CPU, both owners': (cpuUs.ahead + cpuUs.behind) / 1000 + codecMs(tap.frames),
  };
  return Object.fromEntries(
    Object.entries(totals).map(([title, total]) => [title, (total / QUIET_ROUNDS).toFixed(2)]),
  );
}

/**
 * Makes the owners diverge just before the next round of the one that `begins`, and measures until they have
 * converged. The exchange runs in the opposite direction for each.
 */
function measureRepair(
  owners: Owners,
  writes: readonly Write[],
  begins: keyof typeof IDS,
): { costs: Row; bytesPerKey: Row } {
  const { world, cpuUs } = owners;
  const round = world.tap({ kind: 'treeRoots', to: IDS[begins] }, 'watch');
  owners.until('the other owner has had a round', () => round.seen > 0);
  round.stop();
  world.run(SETTLE_MS);
  owners.write(writes);

  const tap = world.tap({ kind: KINDS }, 'watch');
  cpuUs.ahead = cpuUs.behind = 0;
  owners.until('a round begins', () => tap.seen > 0);
  assert(tap.frames[0]?.from === IDS[begins], `${begins} begins`);
  const virtualMs = sum(
    writes.map((write) => owners.until(`key ${write.n} is repaired`, () => owners.has(IDS.behind, write))),
  );
  // With many differences, an exchange outlasts a round.
  const rounds = messagesIn(tap.frames).filter(({ kind }) => kind === 'treeRoots').length;
  for (let seen = 0; seen < tap.seen; world.run(SETTLE_MS)) seen = tap.seen;
  tap.stop();
  owners.assertEqual();

  const last = tap.frames.findLastIndex((frame) =>
    messagesIn([frame]).some(({ kind }) => kind !== 'treeRoots'),
  );
  const frames = tap.frames.slice(0, last + 1);
  const counts = countsOf(frames);
  // The lower bound on traffic: the differing states, without the cost of finding them.
  const least = sum(writes.map((write) => encodeState(stateOf(write)).length));
  const byKind = KINDS.map(
    (kind) =>
      [
        kind,
        sum(
          messagesIn(frames)
            .filter((each) => each.kind === kind)
            .map(sizeOf),
        ),
      ] as const,
  );
  const headers = counts.bytes - sum(byKind.map(([, bytes]) => bytes));
  const sizes = [...byKind, ...Object.entries({ headers, all: counts.bytes, least })];
  return {
    costs: {
      rounds,
      ...counts,
      least,
      ratio: (counts.bytes / least).toFixed(2),
      'ahead ms': (cpuUs.ahead / 1000).toFixed(1),
      'behind ms': (cpuUs.behind / 1000).toFixed(1),
      'frames ms': codecMs(frames).toFixed(1),
      'virtual ms': virtualMs,
    },
    bytesPerKey: Object.fromEntries(
      sizes.map(([title, bytes]) => [title, (bytes / writes.length).toFixed(1)]),
    ),
  };
}

function messagesIn(frames: readonly Frame[]): readonly Message[] {
  return frames.flatMap(({ messages }) => messages.filter(({ kind }) => KINDS.includes(kind)));
}

/** The traffic in both directions. `bytes` includes the frames' headers. */
function countsOf(frames: readonly Frame[]) {
  const messages = messagesIn(frames);
  return {
    messages: messages.length,
    frames: frames.length,
    bytes: sum(frames.map(({ bytes }) => bytes.length)),
    states: sum(messages.map((message) => (message.kind === 'rowsResponse' ? message.entries.length : 0))),
  };
}

function sizeOf(message: Message): number {
  const writer = new Writer();
  schemaOf(message.kind).schema.write(writer, message);
  return TAG_BYTES + writer.size;
}

/** Decodes and encodes the frames once more, and returns the CPU time of that. */
function codecMs(frames: readonly Frame[]): number {
  const [builder, beganUs] = [new FrameBuilder(), ownCpuUs()];
  for (const { bytes } of frames) {
    const { header, messages } = decodeFrame(bytes);
    builder.begin(header);
    for (const message of messages) builder.add(message);
    builder.finish();
  }
  return (ownCpuUs() - beganUs) / 1000;
}
