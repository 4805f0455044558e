import { expect, it } from 'vitest';
import { Application, put, transaction } from '../admission/application.ts';
import { Machines } from '../slow-nodes/machines.ts';

// @rule 58, 63
it('a flood of joint commits waits in the coordinator, so that other writes do not queue at their lead', () => {
  const story = new Machines({ coordinators: 1, zones: 1 });
  const busy = new Application(story, { bucket: 'busy' });
  for (let client = 0; client < 100; client++)
    busy.flood(1, transaction(0, `a ${client}`, `b ${client}`, `c ${client}`));
  const quiet = new Application(story, { bucket: 'quiet' }).every(20, put);
  story.world.run(4_000);
  for (const app of [busy, quiet]) app.forget();
  story.world.run(3_000);
  expect([busy.failures, quiet.failures, story.slowNodes()]).toEqual([{}, {}, []]);
  expect(busy.served).toBeGreaterThan(300);
  expect(quiet.percentileMs(0.95)).toBeLessThan(90);
});
