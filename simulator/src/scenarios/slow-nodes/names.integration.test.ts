// Operators learn which nodes are slow, however light the traffic is and whichever nodes were slow before.

import { expect, it } from 'vitest';
import { Application, get, increment, put, type Send, transaction } from '../admission/application.ts';
import { Machines } from './machines.ts';
import { MixedLoad } from './mixed-load.ts';

const SLOW_MS = 300;

/** One client that reads and writes in turn, and rests in between. It sends less while requests are slow. */
function streaming(restMs: number, storage = 3) {
  const story = new Machines({ storage, coordinators: 1 });
  const app = new Application(story, { bucket: 'demo' });
  const write = increment('visits');
  const next = (): void =>
    app.send(get, () => app.send(storage > 3 ? put : write, () => story.world.time.after(restMs, next)));
  next();
  story.world.run(300 * restMs);
  const slowDown = (...nodes: readonly string[]): void => {
    story.delayMs = (_from, to) => (nodes.includes(to) ? SLOW_MS : 0);
  };
  return { story, world: story.world, app, slowDown };
}

/** Runs the cluster, and returns each different list of names that an operator would have seen. */
function namesDuring(story: Machines, ms: number): readonly string[] {
  const seen = new Set<string>();
  for (let ranMs = 0; ranMs < ms; ranMs += 100) {
    story.world.run(100);
    seen.add(story.namedNodes().join());
  }
  return [...seen];
}

// @rule 14
it.each([70, 500])(
  'a node is named and avoided just after others were slow, with %i ms between writes',
  (restMs) => {
    const { story, world, app, slowDown } = streaming(restMs);
    for (const node of ['n3', 'n2', 'n1']) {
      slowDown(node);
      world.run(12_000);
      app.forget();
      expect(namesDuring(story, 8_000)).toEqual([node]);
      expect(app.percentileMs(0.99)).toBeLessThan(SLOW_MS);
    }
  },
);

// @rule 14
it('a node is named and avoided just after the two others were slow together', () => {
  const { story, world, app, slowDown } = streaming(70);
  slowDown('n2', 'n3');
  world.run(60_000);
  slowDown('n1');
  world.run(15_000);
  app.forget();
  expect(namesDuring(story, 8_000)).toEqual(['n1']);
  expect(app.percentileMs(0.99)).toBeLessThan(SLOW_MS);
});

// @rule 14
it.each([
  ['one after the other', 20_000],
  ['together', 0],
])('two of three nodes that turn slow %s are both named until they recover', (_, apartMs) => {
  const { story, world, app, slowDown } = streaming(70);
  slowDown('n1');
  world.run(apartMs);
  slowDown('n1', 'n2');
  world.run(12_000);
  app.forget();
  expect(namesDuring(story, 120_000)).toEqual(['n1,n2']);
  // A majority includes one slow owner, and no request waits for a second.
  expect(app.percentileMs(0.99)).toBeLessThan(1.1 * SLOW_MS);
  expect(app.failures).toEqual({});
  slowDown();
  world.run(11_000);
  expect(namesDuring(story, 5_000)).toEqual(['']);
});

it('two of three nodes with slow disks are named by a coordinator that has never seen them fast', () => {
  const story = new Machines({ coordinators: 1 });
  for (const node of ['n1', 'n2']) story.diskOf(node).syncMs = 150;
  new Application(story, { bucket: 'demo' }).every(200, put);
  story.world.run(5_000);
  expect(namesDuring(story, 30_000)).toEqual(['n1,n2']);
  const { replyMs = 0, othersMs = 0 } = story.world.coordinator('p').statusOf('n1').slow ?? {};
  expect(replyMs).toBeGreaterThan(150);
  expect(othersMs).toBeLessThan(10);
});

it('a coordinator that has become idle names no node', () => {
  const { story, world, app, slowDown } = streaming(70);
  slowDown('n1', 'n2');
  world.run(15_000);
  app.stop();
  world.run(12_000);
  expect(story.namedNodes()).toEqual([]);
});

// Few requests reach few of thirty nodes, so the coordinator takes a while to learn that the others are no faster.
it.each([
  [3, 0],
  [30, 30_000],
])('none of %i nodes is named while all are slow, or when they recover', (storage, learningMs) => {
  const { story, world, slowDown } = streaming(70, storage);
  slowDown(...world.storage);
  world.run(learningMs);
  expect(namesDuring(story, 30_000)).toEqual(['']);
  slowDown();
  expect(namesDuring(story, 15_000)).toEqual(['']);
});

it('two nodes that are 60 ms away from the third and its coordinator are not named', () => {
  const story = new Machines({ coordinators: 1 });
  const { world } = story;
  story.delayMs = (from, to) => (world.zoneOf(from) === world.zoneOf(to) ? 0 : 30);
  new MixedLoad(story, 5).arrive(20);
  expect(namesDuring(story, 30_000)).toEqual(['']);
});

it('one node with a better disk does not make the eleven others slow', () => {
  const story = new Machines({ storage: 12, coordinators: 1 }, { syncMs: 120 });
  story.diskOf('n1').syncMs = 1.5;
  new Application(story, { bucket: 'demo' }).every(50, put);
  expect(namesDuring(story, 15_000)).toEqual(['']);
});

it.each<[string, number, number, Send]>([
  ['puts to three nodes', 3, 1.5, put],
  ['puts to unequal zones', 4, 1.5, put],
  ['puts to unequal zones with slow disks', 4, 40, put],
  ['joint commits', 3, 1.5, transaction(3)],
])('a flood of %s names no node', (_, storage, syncMs, send) => {
  const story = new Machines({ storage, coordinators: 1 }, { syncMs });
  new Application(story, { bucket: 'events' }).flood(300, send);
  story.world.run(2_000);
  expect(namesDuring(story, 6_000)).toEqual(['']);
});
