// The operator's everyday restore: one node gets yesterday's backup while clients keep writing, after a reap
// round has removed the tombstones of the keys deleted since.

import type { Context } from '@circlet/shared/causality/context.ts';
import { expect, it } from 'vitest';
import type { ClientCall } from '../../world/call.ts';
import { keyNamed, Story } from '../story.ts';

const DAY_MS = 86_400_000;
const KEYS = Array.from({ length: 24 }, (_, i) => keyNamed(`k${i}`));
const isDeleted = (i: number) => i % 4 === 0;

it('restoring a day-old backup under load loses no newer write and brings no deleted value back', () => {
  const story = new Story({
    seed: 4,
    storage: 4,
    repair: { everyMs: 5_000, bytesPerSecond: 2 ** 20, scrubRowsPerSecond: 500, reapEveryMs: 100_000 },
  });
  const { world, A } = story;
  const contexts = KEYS.map((key) => story.written(story.put('p', 'yesterday', { key, w: 3 })));
  const backup = world.takeBackup(A);
  KEYS.forEach((key, i) => {
    const options = { key, w: 3, context: contexts[i] as Context };
    contexts[i] = story.written(isDeleted(i) ? story.remove('p', options) : story.put('p', 'today', options));
  });
  for (const id of [...world.storage, 'p']) world.stepClock(id, DAY_MS);
  // After the round, only the backup shows that the deleted keys ever existed.
  expect(world.until(() => world.newest?.reaped !== undefined, 400_000)).toBeDefined();

  const last = new Map<number, ClientCall>();
  const values = new Map<number, string>();
  /** Returns whether it has sent a put. The key's next put, or the end of the test, checks that it was acknowledged. */
  const write = (n: number): boolean => {
    const i = n % KEYS.length;
    const before = last.get(i);
    if (isDeleted(i) || before?.isDone === false) return false;
    const context = before === undefined ? contexts[i] : story.written(before);
    values.set(i, `load ${n}`);
    last.set(i, story.put('p', `load ${n}`, { key: KEYS[i] ?? story.key, ...(context && { context }) }));
    return true;
  };
  let tick = 0;
  /** Returns how many puts it has sent: 15 a second, unless some wait for their response. */
  const loadFor = (ms: number): number => {
    let puts = 0;
    for (const end = tick + ms / 50; tick < end; tick++) {
      if (write(tick)) puts++;
      world.run(50);
    }
    return puts;
  };
  loadFor(2_000);
  world.crash(A);
  expect(loadFor(2_000)).toBeGreaterThanOrEqual(25);
  world.restore(A, backup);
  world.start(A);
  expect(loadFor(30_000)).toBeGreaterThanOrEqual(400);
  expect(world.until(() => world.memberState(A) === 'active', 300_000)).toBeDefined();
  loadFor(2_000);

  KEYS.forEach((key, i) => {
    const call = last.get(i);
    if (call !== undefined) story.written(call);
    expect(story.found(story.get('p', { key, r: 3 })).values).toEqual(isDeleted(i) ? [] : [values.get(i)]);
  });
});
