import { expect, it } from 'vitest';
import { Coordinators } from './coordinators.ts';
import type { Turn } from '../effects.ts';

it('a storage pod that was rerouted tells each coordinator that it heard in the last ten seconds, once', () => {
  const coordinators = new Coordinators();
  coordinators.heard('old', 0);
  coordinators.heard('gone', 1);
  coordinators.heard('old', 9_000);
  coordinators.heard('new', 11_000);
  const turn: Turn = { now: { monoMs: 11_500, wallMs: 0 }, effects: [] };
  coordinators.tellRerouted(turn);
  expect(turn.effects).toEqual(
    ['old', 'new'].map((name) => ({
      kind: 'send',
      to: { role: 'coordinator', name },
      message: { kind: 'rerouted' },
    })),
  );
});
