import type { HealthReport, MemberHealth } from '@circlet/otel/health-server.ts';
import { describe, expect, it } from 'vitest';
import type { PodView } from './api.ts';
import { CALM_MS, FIRST_MS, GONE_MS, SLOT_MS, StopOrder, UNUSED_MS } from './stop-order.ts';

const NAMES = ['s-0', 's-1', 's-2', 's-3'];
const CHECKS = { topology: 'ok', member: 'ok', bus: 'ok', refilled: 'ok', writable: 'ok' };

/** How the cluster differs from a healthy one in which s-2 was deleted at 5000 ms. `null` removes an entry. */
interface Situation {
  readonly pods?: Record<string, Partial<PodView> | null>;
  readonly members?: Record<string, Partial<MemberHealth> | null>;
  readonly checks?: Record<string, string>;
  readonly draining?: string;
  readonly replicas?: number;
  readonly unplaced?: readonly string[];
}

function viewsOf({ pods = {}, members = {}, checks, draining, replicas = 4, unplaced = [] }: Situation) {
  const healthy = { uid: 'u', isReady: true, isOutdated: false, mustStopNow: false };
  const set = {
    name: 's',
    ordinalsEnd: replicas,
    isDeleted: false,
    unplaced,
    pods: NAMES.filter((name) => pods[name] !== null).map((name) => ({
      name,
      deletedAtMs: name === 's-2' ? 5000 : undefined,
      ...healthy,
      ...pods[name],
    })),
  };
  const node: HealthReport = {
    checks: { ...CHECKS, ...checks },
    ...(draining !== undefined && { draining }),
    members: [...new Set([...NAMES, ...Object.keys(members)])]
      .filter((name) => members[name] !== null)
      .map((name) => ({ name, state: 'active', status: 'alive', ...members[name] })),
  };
  return [set, node] as const;
}

const decide = (situation: Situation, name = 's-2') => new StopOrder(name).decide(...viewsOf(situation), 0);
const DOWN = { members: { 's-0': { status: 'down' } } } as const;
/** The member s-1 was removed, and its pod is Pending. */
const UNPLACED = { members: { 's-1': null }, pods: { 's-1': { isReady: false } }, unplaced: ['s-1'] };

it.each<[string, Situation]>([
  ['s-0 is down', DOWN],
  ['s-0 is suspect', { members: { 's-0': { status: 'suspect' } } }],
  ['s-3 is refilling', { members: { 's-3': { state: 'refilling' } } }],
  ['s-3 is catching up', { members: { 's-3': { isCatchingUp: true } } }],
  ['s-1 is not ready', { pods: { 's-1': { isReady: false } } }],
  ['s-1 has no pod', { pods: { 's-1': null } }],
  ['s-1 has no machine', UNPLACED],
  ['s-0 has no machine', { ...DOWN, unplaced: ['s-0'], checks: { refilled: 'not yet' } }],
  ['s-1 stops first', { pods: { 's-1': { deletedAtMs: 4000 } } }],
  ['s-0 stops first', { pods: { 's-0': { deletedAtMs: 6000, mustStopNow: true } } }],
  ['elsewhere is down', { members: { elsewhere: { status: 'down' } } }],
])('a terminating pod waits while %s', (why, situation) => {
  expect(decide(situation)).toEqual({ kind: 'wait', why, evict: [] });
});

it.each<[string, Situation]>([
  ['all others are up', {}],
  ['a pod that is no member is unready', { pods: { 's-3': { isReady: false } }, members: { 's-3': null } }],
  ['a member outside the StatefulSet is up', { members: { elsewhere: {} } }],
  ['another pod drains', { replicas: 3, pods: { 's-3': { deletedAtMs: 0 } } }],
  ['it has the override', { ...DOWN, pods: { 's-2': { mustStopNow: true } } }],
  ['it has the override and drains', { replicas: 2, pods: { 's-2': { mustStopNow: true } } }],
  ['it refills', { ...DOWN, checks: { refilled: 'not yet' } }],
  ['it is no member', { ...DOWN, checks: { member: 'not yet' } }],
  [
    'it is no member, and a member needs its machine',
    { ...DOWN, unplaced: ['s-0'], checks: { member: 'not yet' } },
  ],
  ['it is scaled away before the founding', { replicas: 2, checks: { topology: 'not yet' } }],
  ['the kubelet restarts its container', { ...DOWN, pods: { 's-2': { deletedAtMs: undefined } } }],
  ['it was scaled back before it could leave', { draining: 'cannot leave yet' }],
])('a pod stops at once if %s', (_, situation) => {
  expect(decide(situation).kind).toBe('stop');
});

it('a pod stops at once if the whole cluster stops', () => {
  expect(new StopOrder('s-2').decide('ending', viewsOf(DOWN)[1], 0).kind).toBe('stop');
});

it.each<[string, Situation]>([
  ['is scaled away', { ...DOWN, replicas: 2 }],
  ['is scaled away to free its machine', { ...UNPLACED, replicas: 2 }],
  ['has begun to leave', { draining: 'x', members: { 's-2': { state: 'leaving' } } }],
  [
    'has left, but not yet exited',
    { draining: 'x', members: { 's-2': null }, checks: { member: 'not yet' } },
  ],
])('a pod drains if it %s', (_, situation) => {
  expect(decide(situation)).toEqual({ kind: 'drain' });
});

it('exactly one of several terminating pods may stop, whenever each was deleted', () => {
  for (let bits = 0; bits < 3 ** NAMES.length; bits++) {
    const stamps = NAMES.map((_, i) => (Math.floor(bits / 3 ** i) % 3) * 1000);
    // Kubernetes may report a terminating pod as unready.
    const pods = Object.fromEntries(
      NAMES.map((name, i) => [name, { deletedAtMs: stamps[i], isReady: false }]),
    );
    const stopping = NAMES.map((name) => new StopOrder(name)).filter((turn) =>
      [0, FIRST_MS].some((ms) => turn.decide(...viewsOf({ pods }), ms).kind === 'stop'),
    );
    expect(stopping).toHaveLength(1);
  }
});

it('a pod that turns unready just after the pod before it has stopped does not stop too', () => {
  const before = { pods: { 's-0': { deletedAtMs: 4000 } } };
  const overtaking = { pods: { ...before.pods, 's-2': { isReady: false } } };
  const turn = new StopOrder('s-2');
  const kinds = [before, before, before, overtaking, overtaking, { ...overtaking, ...DOWN }].map(
    (situation, i) => turn.decide(...viewsOf(situation), i * 5000).kind,
  );
  expect(kinds).not.toContain('stop');
});

it('a pod that may not list pods still waits for members that are down', () => {
  const kinds = [{}, DOWN].map((situation) => {
    const [set, node] = viewsOf(situation);
    return new StopOrder('s-2').decide({ ...set, pods: undefined }, node, 0).kind;
  });
  expect(kinds).toEqual(['stop', 'wait']);
});

it('a deleted StatefulSet ends a wait only if no other replaces it soon', () => {
  const [set, node] = viewsOf(DOWN);
  const turn = new StopOrder('s-2');
  const kinds = [true, false, true, true].map(
    (isDeleted, i) => turn.decide({ ...set, isDeleted }, node, i * GONE_MS).kind,
  );
  expect(kinds).toEqual(['wait', 'wait', 'wait', 'stop']);
});

/** Returns the times within ten minutes at which a pod may stop, if the API refuses it after one look at `seen`. */
function stopsWithoutApi(seen: Situation, later = seen, name = 's-2'): number[] {
  const turn = new StopOrder(name);
  turn.decide(...viewsOf(seen), 0);
  const [, node] = viewsOf(later);
  return Array.from({ length: 600 }, (_, i) => i * 1000).filter(
    (ms) => turn.decide('unknown', node, ms).kind === 'stop',
  );
}

it('pods without the API stop after a calm minute, and never close together', () => {
  const refill = { members: { 's-0': { state: 'refilling' } }, pods: { 's-0': { isReady: false } } };
  const times = NAMES.map((name) => stopsWithoutApi(refill, {}, name));
  for (const [i, own] of times.entries()) {
    expect(own[0]).toBeGreaterThanOrEqual(CALM_MS);
    const gaps = times
      .toSpliced(i, 1)
      .flat()
      .map((other) => Math.min(...own.map((ms) => Math.abs(ms - other))));
    expect(Math.min(...gaps)).toBeGreaterThan(SLOT_MS / 2);
  }
});

it('a drain goes on without the API, even before the node can leave', () => {
  expect(stopsWithoutApi({ replicas: 2, draining: 'cannot leave yet' })).toEqual([]);
});

it('a pod without the API stops soon after NATS or all other members have gone', () => {
  const checks = { bus: 'not connected to NATS' };
  const members = Object.fromEntries(NAMES.map((name) => [name, { status: 'down' as const }]));
  expect(stopsWithoutApi({ ...DOWN, checks })[0]).toBe(GONE_MS);
  expect(stopsWithoutApi({ replicas: 2, checks })[0]).toBe(UNUSED_MS);
  expect(stopsWithoutApi({ members })[0]).toBe(UNUSED_MS);
});

describe('in every combination of the states of three pods', () => {
  const states = (['healthy', 'full', 'refilling', 'suspect', 'down'] as const).flatMap((health) =>
    [undefined, 1000, 2000].map((deletedAtMs) => ({ health, deletedAtMs })),
  );
  const clusters = states.flatMap((a) =>
    states.flatMap((b) => states.map((c) => [a, b, c].map((state, i) => ({ ...state, name: `s-${i}` })))),
  );
  type Cluster = (typeof clusters)[number];
  const reads = ({ health }: Cluster[number]) => health === 'healthy' || health === 'full';
  const isDeleted = ({ deletedAtMs }: Cluster[number]) => deletedAtMs !== undefined;

  /** Returns the serving pods that stop within three minutes in which nothing else changes. */
  function stopping(cluster: Cluster, api: 'responds' | 'lacks the StatefulSet' | 'refuses'): Cluster {
    const pods: Situation['pods'] = { 's-3': null };
    const members: Situation['members'] = { 's-3': null };
    for (const { name, health, deletedAtMs } of cluster) {
      pods[name] = { deletedAtMs, isReady: health === 'healthy' };
      members[name] =
        health === 'suspect' || health === 'down'
          ? { status: health }
          : { state: health === 'refilling' ? health : 'active' };
    }
    const replicas = api === 'lacks the StatefulSet' ? Number.POSITIVE_INFINITY : 3;
    return cluster.filter((own) => {
      if (!reads(own) || !isDeleted(own)) return false;
      const [set, node] = viewsOf({
        pods,
        members,
        replicas,
        checks: { writable: own.health === 'full' ? 'full' : 'ok' },
      });
      const turn = new StopOrder(own.name);
      return [0, 1, 2, 3, 4, 5, 6].some(
        (i) => turn.decide(i > 0 && api === 'refuses' ? 'unknown' : set, node, i * SLOT_MS).kind === 'stop',
      );
    });
  }

  it('no stop takes the majority away from reads or writes', () => {
    const writes = ({ health }: Cluster[number]) => health === 'healthy';
    for (const api of ['responds', 'lacks the StatefulSet', 'refuses'] as const) {
      const harmed = clusters.filter((cluster) =>
        stopping(cluster, api).some((own) =>
          [reads, writes].some((can) => can(own) && cluster.filter(can).length === 2),
        ),
      );
      expect(harmed, api).toEqual([]);
    }
  });

  it('exactly one pod stops if all serve and none has to wait for a full disk, and otherwise none', () => {
    for (const api of ['responds', 'lacks the StatefulSet'] as const) {
      const wrong = clusters.filter((cluster) => {
        const full = cluster.filter(({ health }) => health === 'full');
        const isDue = cluster.every(reads) && (full.length > 0 ? full : cluster).some(isDeleted);
        return stopping(cluster, api).length !== Number(isDue);
      });
      expect(wrong, api).toEqual([]);
    }
  });
});

it('a waiting pod evicts only pods that are down, unready and outdated', () => {
  const evicted = (member: Partial<MemberHealth>, pod: Partial<PodView>) => {
    const pods = { 's-0': { isReady: false, isOutdated: true, ...pod } };
    const verdict = decide({ members: { 's-0': { status: 'down', ...member } }, pods });
    return verdict.kind === 'wait' && verdict.evict.map(({ name }) => name);
  };
  expect(evicted({}, {})).toEqual(['s-0']);
  expect(evicted({ status: 'alive', state: 'refilling' }, {})).toEqual([]);
  for (const pod of [{ isOutdated: false }, { isReady: true }, { deletedAtMs: 0 }])
    expect(evicted({}, pod)).toEqual([]);
});

it('a waiting pod evicts an outdated pod that has no machine, because its successor may find one', () => {
  const verdict = decide({ ...UNPLACED, pods: { 's-1': { isReady: false, isOutdated: true } } });
  expect(verdict).toMatchObject({ kind: 'wait', evict: [{ name: 's-1' }] });
});

describe('a pod that is not serving', () => {
  const [set, serving] = viewsOf(DOWN);
  const [, offBus] = viewsOf({ ...DOWN, checks: { bus: 'not connected to NATS' } });
  const down = { status: 'down' } as const;
  const alone = { 's-0': down, 's-1': down, 's-3': down };

  it.each([
    ['has lost NATS', offBus],
    ['hangs', undefined],
    ['reaches none of the pods that are Ready', viewsOf({ members: alone })[1]],
  ])('stops after a while if it %s', (_, node) => {
    const turn = new StopOrder('s-2');
    expect([0, UNUSED_MS - 1, UNUSED_MS].map((ms) => turn.decide(set, node, ms).kind)).toEqual([
      'wait',
      'wait',
      'stop',
    ]);
  });

  it('waits anew each time that it recovers', () => {
    const turn = new StopOrder('s-2');
    const kinds = [offBus, serving, offBus].map((node, i) => turn.decide(set, node, i * UNUSED_MS).kind);
    expect(kinds).toEqual(['wait', 'wait', 'wait']);
  });
});

it('the only pod that is up keeps waiting', () => {
  const others = NAMES.filter((name) => name !== 's-2');
  const views = viewsOf({
    members: Object.fromEntries(others.map((name) => [name, { status: 'down' }])),
    pods: Object.fromEntries(others.map((name) => [name, { isReady: false }])),
  });
  const turn = new StopOrder('s-2');
  expect([0, 2 * UNUSED_MS].map((ms) => turn.decide(...views, ms).kind)).toEqual(['wait', 'wait']);
});
