import { scoutName } from '@circlet/shared/protocol/coordinator-node/heartbeat.ts';
import { coordinatorHeartbeat } from '@circlet/shared/protocol/peer.ts';
import { expect, it } from 'vitest';
import { Coordinators } from './coordinators.ts';
import type { Cycle } from '../effects.ts';

const CURRENT = coordinatorHeartbeat(0);
const EARLIER = { kind: 'heartbeat', id: 0, sentMs: 0 } as const;

it('a rerouted storage node notifies each coordinator seen in the last ten seconds, once', () => {
  const coordinators = new Coordinators();
  coordinators.onHeartbeat('old', CURRENT, 0);
  coordinators.onHeartbeat('gone', CURRENT, 1);
  coordinators.onHeartbeat('old', CURRENT, 9_000);
  coordinators.onHeartbeat('new', CURRENT, 11_000);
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

it('a coordinator counts as an earlier release until it is upgraded or has been silent for ten seconds', () => {
  const coordinators = new Coordinators();
  for (const name of ['upgraded', 'gone', scoutName(new Uint8Array(8)), 'earlier'])
    coordinators.onHeartbeat(name, EARLIER, 0);
  coordinators.onHeartbeat('upgraded', CURRENT, 1_000);
  expect(coordinators.unableToFollow('resize')).toEqual(['gone', 'earlier']);
  coordinators.onHeartbeat('earlier', EARLIER, 10_000);
  expect(coordinators.unableToFollow('resize')).toEqual(['earlier']);
});
