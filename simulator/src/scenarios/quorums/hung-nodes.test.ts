// A machine that hangs keeps its connections, so only its silence shows the fault.

import { expect, it } from 'vitest';
import { Story } from '../story.ts';
import { SteadyLoad, type WriteKind } from './steady-load.ts';

const KINDS = ['plain', 'atomic'] as const;

function loaded(kind: WriteKind) {
  const story = new Story({ seed: 1, storage: 3, coordinators: 1 });
  const load = new SteadyLoad(story, kind);
  load.run(100, 300);
  return { story, world: story.world, load };
}

// @rule 14
it.each(KINDS)('a frozen node holds no %s write for a tenth of a second', (kind) => {
  const { world, load } = loaded(kind);
  world.freeze('n2');
  load.run(100, 1_000);
  load.finish();
  expect(load.counts).toEqual({ written: 130 });
  expect(load.slowestMs).toBeLessThan(100);
  // Only the writes from before the verdict went to the frozen lead.
  expect(world.logCount('write_led_again') + world.logCount('atomic_lead_replaced')).toBeLessThan(5);
});

it.each(KINDS)('%s writes that a frozen NATS server swallowed go on once its clients have moved', (kind) => {
  for (const clients of [['p'], ['n1', 'n2'], ['p', 'n3']]) {
    const { world, load } = loaded(kind);
    for (const id of clients) world.isolate(id);
    load.run(100, 500);
    world.heal();
    for (const id of clients) world.bus.failOver(id, 5);
    load.finish();
    expect(load.counts).toEqual({ written: 80 });
    expect(load.slowestMs, clients.join()).toBeLessThan(600);
  }
});

// @rule 14
it('no write is led twice when most nodes pause together', () => {
  const { world, load } = loaded('plain');
  for (const node of ['n1', 'n2']) world.freeze(node);
  load.run(100, 900);
  for (const node of ['n1', 'n2']) world.thaw(node);
  load.finish();
  expect(load.counts).toEqual({ written: 120 });
  expect(world.logCount('write_led_again')).toBe(0);
});

it('a write that needs every owner waits for one that has been found hung', () => {
  const { story, world, load } = loaded('plain');
  world.freeze('n2');
  load.run(100, 700);
  expect(world.coordinator('p').node('n2').pace.isHung).toBe(true);
  const put = story.put('p', 'v', { w: 3 });
  world.run(100);
  world.thaw('n2');
  story.written(put);
  expect(world.coordinator('p').node('n2').pace.isHung).toBe(false);
});
