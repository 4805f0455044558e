// @rule 58
import { expect, it } from 'vitest';
import { clusterOf } from './application.ts';

it.each([
  ['a coordinator', 'p', 'heartbeat'],
  ['a node', 'n1', 'heartbeatAck'],
] as const)('%s asks the coordinators of 0.5.0 to keep their queues short', (_, from, kind) => {
  const { world } = clusterOf(1_000, 1);
  const asked = world.tap(
    { from, where: (message) => message.kind === kind && 'quietest' in message && message.quietest === 0 },
    'watch',
  );
  world.run(2_000);
  expect(asked.seen).toBeGreaterThan(0);
});
