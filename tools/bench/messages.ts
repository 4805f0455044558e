import type { MessageKind } from '@circlet/shared/protocol/message.ts';
import { keyNamed, Story } from '../../simulator/src/scenarios/story.ts';
import type { World } from '../../simulator/src/world/world.ts';
import { Command } from 'commander';
import { positive } from './runner/flags.ts';
import { printTable, type Row } from './runner/report.ts';

type Options = Record<'keys' | 'seconds', number> & { nodes?: readonly number[] };
type Traffic = Map<string, { messages: number; bytes: number }>;

/** The defaults of a node, which a simulated one lacks. */
const REPAIR = { everyMs: 5_000, bytesPerSecond: 8 * 2 ** 20, scrubRowsPerSecond: 500 };
const FOUNDERS = 3;
const JOIN_MS_MAX = 3_600_000;
const VALUE = new Uint8Array(256);
const SETTLE_MS = 15_000;
const SOURCES: readonly (readonly [RegExp, string])[] = [
  [/^(heartbeat|allowance)/, 'heartbeats'],
  [/^(swim|gossip)/, 'gossip'],
  [/^(tree|rows)/, 'anti-entropy'],
  [/^(lead|merge|read)/, 'the request itself'],
  [/^(epoch|topology|change|candidate|moved)/, 'topology'],
  [/^refill/, 'moving empty vnodes'],
];

/**
 * Counts the NATS messages of simulated clusters with two coordinators. Requests are sent one at a time, so no two
 * share a message. The counts do not depend on the machine.
 */
export const preset = new Command('bench:messages')
  .option('--nodes <n...>', 'cluster sizes (default: 3 30 100)', (text, sizes?: readonly number[]) => [
    ...(sizes ?? []),
    positive(text),
  ])
  .option('--keys <n>', 'keys that are put, and then read', positive, 3_000)
  .option('--seconds <n>', 'simulated time of the phases without requests', positive, 60)
  .action(({ nodes = [3, 30, 100], keys, seconds }: Options) => {
    for (const storage of nodes) {
      const vnodes = Math.max(256, 2 ** Math.ceil(Math.log2(10 * storage)));
      const story = new Story({
        seed: 1,
        storage,
        spares: Math.max(0, storage - FOUNDERS),
        coordinators: 2,
        vnodes,
        repair: REPAIR,
      });
      const { world } = story;
      // The last node joins alone, to count what a change of the topology costs.
      const spares = world.storage.slice(FOUNDERS);
      join(world, spares.slice(0, -1));
      const eachKey = (request: (key: ReturnType<typeof keyNamed>) => unknown) => () => {
        for (let n = 0; n < keys; n++) {
          request(keyNamed(`key-${n}`));
          world.run(2);
        }
      };
      const wait = () => world.run(seconds * 1000);
      const rows: Row[] = [];
      const phase = (name: string, divisor: number, work: () => void) => {
        world.run(SETTLE_MS);
        for (const [source, { messages, bytes }] of count(world, work))
          rows.push({
            traffic: `${name}: ${source}`,
            messages: (messages / divisor).toFixed(2),
            bytes: bytes / divisor,
          });
      };
      if (spares.length > 0) phase('one join, in all', 1, () => join(world, spares.slice(-1)));
      phase(
        'per put',
        keys,
        eachKey((key) => story.written(story.put('p', VALUE, { key }))),
      );
      phase(
        'per get',
        keys,
        eachKey((key) => story.found(story.get('p', { key }))),
      );
      phase('idle, per second', seconds, wait);
      world.crash(story.A);
      phase('one node down, per second', seconds, wait);
      printTable(`${storage} nodes, ${vnodes} vnodes`, rows);
    }
  });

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

/** Counts the frames that are delivered during `work`. A frame counts for the source of its first message. */
function count({ bus }: World, work: () => void): Traffic {
  const traffic: Traffic = new Map();
  const { onDelivery } = bus;
  bus.onDelivery = (frame) => {
    const source = sourceOf(frame.messages[0]?.kind);
    const { messages, bytes } = traffic.get(source) ?? { messages: 0, bytes: 0 };
    traffic.set(source, { messages: messages + 1, bytes: bytes + frame.bytes.length });
    onDelivery(frame);
  };
  work();
  bus.onDelivery = onDelivery;
  return new Map([...traffic].toSorted(([a], [b]) => a.localeCompare(b)));
}

function sourceOf(kind: MessageKind | undefined): string {
  return SOURCES.find(([kinds]) => kinds.test(kind ?? ''))?.[1] ?? String(kind);
}
