import { NO_BACKUPS } from '@circlet/shared/protocol/operator-node/backup.ts';
import { describe, expect, it } from 'vitest';
import type { NodeReport } from '../core/components.ts';
import { topologyOf } from '../../testing/ring.ts';
import { nodeMetrics, type NodeMetricsInput } from './metrics.ts';

const NOW_MS = 1_800_000_000_000;
const IDLE: NodeReport = {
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

/** Returns the non-zero metrics, keyed by name and attribute values. */
function nonZeroMetrics(input: Partial<NodeMetricsInput>): Readonly<Record<string, unknown>> {
  const samples = nodeMetrics({
    report: IDLE,
    topology: undefined,
    diskAvailable: 0,
    stats: { compared: 0, repaired: 0, hintHolders: 0 },
    ...input,
  });
  return Object.fromEntries(
    samples
      .filter(({ value }) => value !== 0)
      .map(({ name, value, attributes = {} }) => [[name, ...Object.values(attributes)].join(' '), value]),
  );
}

describe('the metrics of a storage node', () => {
  it('the hint metrics sum over all targets and report the oldest age', () => {
    const hint = { lastFailure: undefined };
    const hintsHeld = [
      { target: 'b', keys: 2, bytes: 300, oldestAgeMs: 1_500, ...hint },
      { target: 'c', keys: 5, bytes: 700, oldestAgeMs: 90_000, ...hint },
    ];
    expect(nonZeroMetrics({ report: { ...IDLE, hintsHeld, keys: 5, bytes: 4096 } })).toEqual({
      'circlet.store.keys': 5,
      'circlet.store.size': 4096,
      'circlet.hint.count': 7,
      'circlet.hint.size': 1000,
      'circlet.hint.age': 90,
    });
  });

  it('intents are counted, and the age of the oldest is reported in seconds', () => {
    const intents = { keys: 3, oldestAgeMs: 1_500 };
    expect(nonZeroMetrics({ stats: { compared: 0, repaired: 0, hintHolders: 0, intents } })).toEqual({
      'circlet.intent.count': 3,
      'circlet.intent.age': 1.5,
    });
  });

  it('the time of the last lost majority is reported in seconds', () => {
    const majorityLoss = { atMs: 90_500, vnodes: 3, nodes: ['a', 'b'] };
    expect(nonZeroMetrics({ stats: { compared: 0, repaired: 0, hintHolders: 0, majorityLoss } })).toEqual({
      'circlet.majority.lost.time': 90.5,
    });
  });

  it('the member count includes each member once, an unreachable one as suspect or down', () => {
    const topology = topologyOf(['a', 'b', 'c', 'd', 'e']);
    const [a, b, c, d, e] = topology.members;
    if (!a || !b || !c || !d || !e) throw new Error('five members');
    const members = [a, { ...b, state: 'joining' as const }, { ...c, state: 'refilling' as const }, d, e];
    const gossiped = [
      { name: 'a', status: 'alive' as const, incarnation: 0 },
      { name: 'c', status: 'down' as const, incarnation: 0 },
      { name: 'd', status: 'suspect' as const, incarnation: 0 },
    ];
    expect(
      nonZeroMetrics({
        report: { ...IDLE, members: gossiped },
        topology: { ...topology, members },
        diskAvailable: 9,
      }),
    ).toEqual({
      'circlet.member.count active': 2,
      'circlet.member.count joining': 1,
      'circlet.member.count down': 1,
      'circlet.member.count suspect': 1,
      'circlet.disk.available': 9,
    });
  });

  it('the reap metrics report reapable rows, the age of the last round, and every obstacle to the next', () => {
    const topology = topologyOf(['a'], 9);
    const epochs = topology.owners.map(() => 7);
    const reaped = { ...topology, reaped: { atMs: NOW_MS - 3_600_000, expiredMs: 0, epochs } };
    const report: NodeReport = { ...IDLE, reaping: { waitsFor: 'hints', dead: 12 } };
    const waiting = {
      'circlet.member.count active': 1,
      'circlet.reap.row.count': 12,
      'circlet.reap.age': 3600,
      'circlet.reap.blocked hints': 1,
    };
    expect(nonZeroMetrics({ report, topology: reaped })).toEqual(waiting);
    const move = {
      phase: 'filling' as const,
      since: 8,
      transitionReplicas: topology.owners.map(() => []),
      later: [],
      weights: [1],
    };
    const moving = { ...report, filling: { left: 3, total: 4, bytes: 100 } };
    expect(nonZeroMetrics({ report: moving, topology: { ...reaped, move } })).toEqual({
      ...waiting,
      'circlet.reap.blocked change': 1,
      'circlet.transfer.count': 3,
    });
  });
});
