import { must } from '@circlet/shared/assert.ts';
import type { MessageKind } from '@circlet/shared/protocol/message.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import { Command } from 'commander';
import { keyNamed, type Story } from '../../simulator/src/scenarios/story.ts';
import { requestsOf } from '../../simulator/src/scenarios/zones/requests.ts';
import {
  costOf,
  DEFAULT_REPAIR,
  inThreeZones,
  isRequest,
  nodesIn,
  readsDuring,
  type Traffic,
  trafficOf,
} from '../../simulator/src/scenarios/zones/traffic.ts';
import type { World } from '../../simulator/src/world/world.ts';
import { zoneOf } from '../../simulator/src/world/zones.ts';
import { positive } from './runner/flags.ts';
import { print, printTable, type Row } from './runner/report.ts';

type Options = Record<'keys' | 'seconds', number> & { nodes?: readonly number[] };

const FOUNDERS = 3;
const JOIN_MS_MAX = 3_600_000;
const SETTLE_MS = 15_000;
/** Requests that query most nodes are sent less often. */
const WIDE_REQUESTS = /page|watch/;
const isBackground = (kind: MessageKind) => !isRequest(kind);

/**
 * Counts the NATS messages of simulated clusters in three zones, with two coordinators. Values have 10 KB. The counts do
 * not depend on the machine.
 */
export const preset = new Command('messages')
  .option('--nodes <n...>', 'cluster sizes (default: 3 30 99)', (text, sizes?: readonly number[]) => [
    ...(sizes ?? []),
    positive(text),
  ])
  .option('--keys <n>', 'requests of each kind', positive, 1_000)
  .option('--seconds <n>', 'simulated time in which background messages are counted', positive, 20)
  .action(({ nodes = [3, 30, 99], ...options }: Options) => {
    for (const storage of nodes) countMessages(storage, options);
  });

function countMessages(storage: number, options: Options): void {
  const { keys } = options;
  const vnodes = Math.max(256, 2 ** Math.ceil(Math.log2(3 * storage)));
  // The puts of the first round with a zone down fill about a third of the room for hints.
  const hintKeysMax = Math.ceil((10 * keys) / storage);
  const story = inThreeZones(storage, {
    spares: Math.max(0, storage - FOUNDERS),
    joins: (name) => ({ zone: zoneOf(name, 3), weight: 1 }),
    vnodes,
    repair: DEFAULT_REPAIR,
    hintKeysMax,
  });
  const { world } = story;
  const spares = world.storage.slice(FOUNDERS);
  join(world, spares.slice(0, -1));
  const lastJoin = trafficOf(
    world,
    (kind) => /^(epoch|topology|moved|refill)/.test(kind),
    1,
    () => join(world, spares.slice(-1)),
  );
  const rows = [rowOf('one join, in all', lastJoin), ...rowsOf(story, 'healthy', options)];
  const pageRows = readsDuring(world, requestsOf(story, '')['page of 10 keys']).rows;

  const lost = nodesIn(world, 'z3');
  for (const name of lost) world.crash(name);
  rows.push(...rowsOf(story, 'zone down', options));
  costOf(story, 12 * keys, (n) => story.written(story.put('p', 'V', { key: keyNamed(`filler ${n}`) })));
  const { put, miss } = requestsOf(story, 'full');
  rows.push(
    rowOf('hints full: put', costOf(story, keys, put)),
    rowOf('hints full: miss', costOf(story, keys, miss)),
  );
  const held = story.hints();
  const { hints } = readsDuring(world, () => {
    for (const name of lost) world.start(name);
    while (story.hints() > 0) world.run(100);
  });

  printTable(`${storage} nodes, ${vnodes} vnodes`, rows);
  print(`A page of 10 keys loads ${pageRows} rows.`);
  if (held > 0)
    print(`When the zone returns, each of ${held} hints is read ${(hints / held).toFixed(1)} times.`);
  print(chancesOf(must(world.newest, 'a topology')));
}

function rowsOf(story: Story, state: string, { keys, seconds }: Options): readonly Row[] {
  const { world } = story;
  const nodes = world.storage.length;
  world.run(SETTLE_MS);
  const idle = trafficOf(world, isBackground, seconds * nodes, () => world.run(1_000 * seconds));
  const busy = trafficOf(world, isBackground, seconds * nodes, () => {
    for (let n = 0; n < 2 * seconds * nodes; n++) {
      story.put('p', 'V', { key: keyNamed(`busy ${n % nodes}`) });
      world.run(500 / nodes);
    }
  });
  const requests = Object.entries(requestsOf(story, state)).map(([name, request]) => {
    world.run(2_000);
    return rowOf(`${state}: ${name}`, costOf(story, WIDE_REQUESTS.test(name) ? 10 : keys, request));
  });
  return [
    ...requests,
    rowOf(`${state}: idle node, per second`, idle),
    rowOf(`${state}: writing node, per second`, busy),
  ];
}

function rowOf(
  traffic: string,
  { frames, bytes, crossings, crossBytes, ms }: Traffic & { ms?: number },
): Row {
  return {
    traffic,
    messages: frames.toFixed(1),
    bytes: Math.round(bytes),
    crossings: crossings.toFixed(1),
    'bytes across': Math.round(crossBytes),
    ms: ms?.toFixed(1) ?? '',
  };
}

const percent = (part: number, all: number) => `${Number(((100 * part) / all).toPrecision(2))}%`;

/** Counts the pairs and triples of nodes whose failure takes a majority, or all copies, from some vnode. */
function chancesOf({ members, owners }: Topology): string {
  const rows = owners.map((row) => row.toSorted((a, b) => a - b));
  const pairs = new Set(rows.flatMap(([a, b, c]) => [`${a},${b}`, `${a},${c}`, `${b},${c}`]));
  const sets = new Set(rows.map(String));
  const { length } = members;
  let triples = 0;
  for (let a = 0; a < length; a++)
    for (let b = a + 1; b < length; b++)
      for (let c = b + 1; c < length; c++)
        if (pairs.has(`${a},${b}`) || pairs.has(`${a},${c}`) || pairs.has(`${b},${c}`)) triples++;
  const allPairs = (length * (length - 1)) / 2;
  const allTriples = (allPairs * (length - 2)) / 3;
  return (
    `Some key loses its quorum in ${percent(pairs.size, allPairs)} of two failures and ${percent(triples, allTriples)} of three, ` +
    `and all copies in ${percent(sets.size, allTriples)} of three.`
  );
}

function join(world: World, names: readonly string[]): void {
  if (names.length === 0) return;
  world.run(SETTLE_MS);
  const refusal = world.operator.change('n1', { verb: 'join', names });
  if (refusal !== undefined) throw new Error(`the join was refused: ${refusal}`);
  const endMs = world.nowMs + JOIN_MS_MAX;
  while (world.newest?.move !== undefined) {
    if (world.nowMs > endMs) throw new Error('the join did not end');
    world.run(1_000);
  }
}
