import { expect, it } from 'vitest';
import { Coordinators } from './coordinators.ts';
import type { Step } from '../effects.ts';

it('a storage pod that was rerouted tells each coordinator that it heard in the last ten seconds, once', () => {
  const coordinators = new Coordinators();
  coordinators.heard('old', 0);
  coordinators.heard('gone', 1);
  coordinators.heard('old', 9_000);
  coordinators.heard('new', 11_000);
  const step: Step = { now: { monoMs: 11_500, wallMs: 0 }, effects: [] };
  coordinators.tellRerouted(step);
  expect(step.effects).toEqual(
    ['old', 'new'].map((name) => ({
      kind: 'send',
      to: { role: 'coordinator', name },
      message: { kind: 'rerouted' },
    })),
  );
});
