import { NO_BACKUPS } from '@circlet/shared/protocol/backup.ts';
import { describe, expect, it } from 'vitest';
import type { NodeReport } from '../core/node.ts';
import { topologyOf } from '../../testing/ring.ts';
import { readingsOf, type Watched } from './metrics.ts';

const NOW_MS = 1_800_000_000_000;
const RESTING: NodeReport = {
  monoMs: 0,
  wallMs: NOW_MS,
  ready: true,
  writable: true,
  version: '1',
  keys: 0,
  bytes: 0,
  hintsHeld: [],
  members: [],
  filling: { left: 0, total: 0, bytes: 0 },
  backup: NO_BACKUPS,
  reaping: { waitsFor: 'nothing', dead: 0 },
};

/** What is not zero, by gauge and attribute. */
function shown(watched: Partial<Watched>): Readonly<Record<string, unknown>> {
  const readings = readingsOf({
    pulse: RESTING,
    topology: undefined,
    diskAvailable: 0,
    figures: { compared: 0, repaired: 0, hintHolders: 0 },
    ...watched,
  });
  return Object.fromEntries(
    readings
      .filter(({ value }) => value !== 0)
      .map(({ name, value, attributes = {} }) => [[name, ...Object.values(attributes)].join(' '), value]),
  );
}

describe('the gauges of a storage pod', () => {
  it('add up what it holds for others, and show the oldest', () => {
    const hint = { lastFailure: undefined };
    const hintsHeld = [
      { target: 'b', keys: 2, bytes: 300, oldestAgeMs: 1_500, ...hint },
      { target: 'c', keys: 5, bytes: 700, oldestAgeMs: 90_000, ...hint },
    ];
    expect(shown({ pulse: { ...RESTING, hintsHeld, keys: 5, bytes: 4096 } })).toEqual({
      'circlet.store.keys': 5,
      'circlet.store.size': 4096,
      'circlet.hint.count': 7,
      'circlet.hint.size': 1000,
      'circlet.hint.age': 90,
    });
  });

  it('count each member once: one that cannot be reached as that, whatever it was about', () => {
    const topology = topologyOf(['a', 'b', 'c', 'd', 'e']);
    const [a, b, c, d, e] = topology.members;
    if (!a || !b || !c || !d || !e) throw new Error('five members');
    const members = [a, { ...b, state: 'joining' as const }, { ...c, state: 'refilling' as const }, d, e];
    const heard = [
      { name: 'a', status: 'alive' as const, incarnation: 0 },
      { name: 'c', status: 'down' as const, incarnation: 0 },
      { name: 'd', status: 'suspect' as const, incarnation: 0 },
    ];
    expect(
      shown({ pulse: { ...RESTING, members: heard }, topology: { ...topology, members }, diskAvailable: 9 }),
    ).toEqual({
      'circlet.member.count active': 2,
      'circlet.member.count joining': 1,
      'circlet.member.count down': 1,
      'circlet.member.count suspect': 1,
      'circlet.disk.available': 9,
    });
  });

  it('say what waits for a reap round, how long ago the last one was, and all that holds the next one up', () => {
    const topology = topologyOf(['a'], 9);
    const epochs = topology.owners.map(() => 7);
    const reaped = { ...topology, reaped: { atMs: NOW_MS - 3_600_000, expiredMs: 0, epochs } };
    const pulse: NodeReport = { ...RESTING, reaping: { waitsFor: 'hints', dead: 12 } };
    const waiting = {
      'circlet.member.count active': 1,
      'circlet.reap.row.count': 12,
      'circlet.reap.age': 3600,
      'circlet.reap.blocked hints': 1,
    };
    expect(shown({ pulse, topology: reaped })).toEqual(waiting);
    const move = {
      phase: 'filling' as const,
      since: 8,
      transitionReplicas: topology.owners.map(() => []),
      later: [],
      weights: [1],
    };
    const moving = { ...pulse, filling: { left: 3, total: 4, bytes: 100 } };
    expect(shown({ pulse: moving, topology: { ...reaped, move } })).toEqual({
      ...waiting,
      'circlet.reap.blocked change': 1,
      'circlet.transfer.count': 3,
    });
  });
});
