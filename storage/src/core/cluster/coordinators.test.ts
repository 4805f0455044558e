import { ALL_CAPABILITIES, coordinatorHeartbeat } from '@circlet/shared/protocol/last-release.ts';
import { expect, it } from 'vitest';
import { Coordinators } from './coordinators.ts';
import type { Cycle } from '../effects.ts';

it('a rerouted storage node notifies each coordinator seen in the last ten seconds, once', () => {
  const coordinators = new Coordinators();
  coordinators.onHeartbeat('old', coordinatorHeartbeat(0), 0);
  coordinators.onHeartbeat('gone', coordinatorHeartbeat(0), 1);
  coordinators.onHeartbeat('old', coordinatorHeartbeat(0), 9_000);
  coordinators.onHeartbeat('new', coordinatorHeartbeat(0), 11_000);
  const cycle: Cycle = { now: { monoMs: 11_500, wallMs: 0 }, effects: [] };
  coordinators.announce(cycle, 'rerouted');
  expect(cycle.effects).toEqual(
    ['old', 'new'].map((name) => ({
      kind: 'send',
      to: { role: 'coordinator', name },
      message: { kind: 'rerouted' },
    })),
  );
});

// @rule 64
it('a coordinator of 0.7.0 is asked to settle intents only while no later one is alive', () => {
  const coordinators = new Coordinators();
  coordinators.onHeartbeat('later', coordinatorHeartbeat(0), 0);
  coordinators.onHeartbeat('earlier', { ...coordinatorHeartbeat(0), capabilities: ALL_CAPABILITIES }, 1_000);
  expect([1_000, 1_000, 2_000].map((nowMs) => coordinators.pick(nowMs))).toEqual([
    'later',
    'later',
    'earlier',
  ]);
});
