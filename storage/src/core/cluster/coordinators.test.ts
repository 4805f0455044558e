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
  coordinators.announceReroute(step);
  expect(step.effects).toEqual(
    ['old', 'new'].map((name) => ({
      kind: 'send',
      to: { role: 'coordinator', name },
      message: { kind: 'rerouted' },
    })),
  );
});
