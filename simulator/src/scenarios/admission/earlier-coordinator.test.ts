// @rule 58
import { expect, it } from 'vitest';
import { clusterOf } from './application.ts';

it('a coordinator asks those of 0.5.0 to keep their queues short', () => {
  const { world } = clusterOf(1_000, 1);
  const asked = world.tap(
    { from: 'p', where: (message) => message.kind === 'heartbeat' && message.quietest === 0 },
    'watch',
  );
  world.run(2_000);
  expect(asked.seen).toBeGreaterThan(0);
});
