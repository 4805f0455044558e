import { mergeStored, storedSample } from '@circlet/coordinator/reconcile/stored.ts';
import { must } from '@circlet/shared/assert.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { Story, valueOf } from '@circlet/simulator/src/scenarios/story.ts';
import { expect, it } from 'vitest';
import { merge } from './json-union.ts';

const CLIENTS = 4;
const ROUNDS = 60;
const VALUE_BYTES_MAX = 100_000;

/**
 * Reads as a bucket with this reconciler would: one value merged from all siblings, with a context that
 * covers them all.
 */
function read(story: Story, via: string) {
  const response = story.response(story.get(via, { timeoutMs: 500 }));
  if (response.kind !== 'read') return undefined;
  const { state, context } = response.read;
  const values = state.siblings.map((sibling) => storedSample(valueOf(sibling, VALUE_BYTES_MAX)));
  const { value } =
    values.length === 0 ? storedSample([]) : mergeStored(merge, values, { bucket: 'bucket', key: 'key' });
  return { elements: JSON.parse(Buffer.from(value).toString()) as readonly number[], context };
}

/** Each client reads the list, adds an element and writes it back, while pods restart and are partitioned. */
it.each([1, 2, 3, 4, 5, 6])('a merged bucket loses no acknowledged element under faults (%i)', (seed) => {
  const story = new Story({ seed, storage: 5 });
  const { world } = story;
  const { next } = new Prng(seed);
  const oneOf = (names: readonly string[]) => must(names[Math.floor(next() * names.length)], 'a name');
  const acknowledged: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    if (round % 10 === 3) world.isolate(oneOf(world.storage));
    if (round % 10 === 5)
      world.partition([oneOf(world.coordinators)], [oneOf(world.storage), oneOf(world.storage)]);
    if (round % 10 === 7) world.restart(oneOf(world.storage));
    if (round % 10 === 9) world.heal();
    // All clients read before any of them writes.
    const seen = Array.from({ length: CLIENTS }, () => {
      const via = oneOf(world.coordinators);
      return { via, ...read(story, via) };
    });
    const puts = seen.flatMap(({ via, elements, context }, client) => {
      if (elements === undefined || context === undefined) return [];
      const element = round * CLIENTS + client;
      const put = story.put(via, JSON.stringify([...elements, element]), { context, timeoutMs: 500 });
      return [{ element, put }];
    });
    for (const { element, put } of puts)
      if (story.response(put).kind === 'written') acknowledged.push(element);
  }
  world.heal();
  story.settle(5_000);
  story.untilDrained();
  expect(acknowledged.length).toBeGreaterThan((ROUNDS * CLIENTS) / 2);
  for (const via of world.coordinators)
    expect(read(story, via)?.elements).toEqual(expect.arrayContaining(acknowledged));
});
