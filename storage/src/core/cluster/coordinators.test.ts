import { scoutName } from '@circlet/shared/protocol/coordinator-node/heartbeat.ts';
import { expect, it } from 'vitest';
import { Coordinators } from './coordinators.ts';
import type { Step } from '../effects.ts';

it('a rerouted storage node notifies each coordinator seen in the last ten seconds, once', () => {
  const coordinators = new Coordinators();
  coordinators.onHeartbeat('old', 1, 0);
  coordinators.onHeartbeat('gone', 1, 1);
  coordinators.onHeartbeat('old', 1, 9_000);
  coordinators.onHeartbeat('new', 1, 11_000);
  const step: Step = { now: { monoMs: 11_500, wallMs: 0 }, effects: [] };
  coordinators.announce(step, 'rerouted');
  expect(step.effects).toEqual(
    ['old', 'new'].map((name) => ({
      kind: 'send',
      to: { role: 'coordinator', name },
      message: { kind: 'rerouted' },
    })),
  );
});

it('a coordinator counts as an earlier release until it is upgraded or has been silent for ten seconds', () => {
  const coordinators = new Coordinators();
  for (const name of ['upgraded', 'gone', scoutName(new Uint8Array(8)), 'earlier'])
    coordinators.onHeartbeat(name, 0, 0);
  coordinators.onHeartbeat('upgraded', 1, 1_000);
  expect(coordinators.unableToFollow('resize')).toEqual(['gone', 'earlier']);
  coordinators.onHeartbeat('earlier', 0, 10_000);
  expect(coordinators.unableToFollow('resize')).toEqual(['earlier']);
});
