import { must } from '@circlet/shared/assert.ts';
import { beginChange, switchReads, withDisk } from '@circlet/shared/placement/change.ts';
import { Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import { expect, it } from 'vitest';
import { DIGEST_KEY } from '../../../testing/one-key.ts';
import { diskOf, topologyOf } from '../../../testing/ring.ts';
import type { Cycle } from '../effects.ts';
import { MemoryStore } from '../store/memory-store.ts';
import { lostMajorities, MajorityLossAlarm } from './majority-loss-alarm.ts';

const NAMES = ['a', 'b', 'c', 'd', 'e', 'f', 'g'];

/** One vnode, which all of the `replicas` members own. */
function oneVnode(replicas: number): Topology {
  const names = NAMES.slice(0, replicas);
  return { ...topologyOf(names), replicas, owners: [names.map((_, i) => i)] };
}

function ringWithLostDisks(topology: Topology, names: readonly string[]): Ring {
  const next = names.reduce((before, name) => withDisk(before, name, diskOf(`new ${name}`)), topology);
  return new Ring(next, DIGEST_KEY);
}

it.each([
  [1, 1],
  [2, 2],
  [3, 2],
  [4, 3],
  [5, 3],
  [6, 4],
  [7, 4],
])('with N=%i a vnode loses its majority with %i disks, and not with fewer', (replicas, disks) => {
  const lost = (count: number) =>
    lostMajorities(ringWithLostDisks(oneVnode(replicas), NAMES.slice(0, count)), 'a', []);
  expect(lost(disks - 1).size).toBe(0);
  expect([...lost(disks)]).toEqual([[0, NAMES.slice(0, disks)]]);
});

it('two lost disks affect only the vnodes that both nodes own', () => {
  const ring = ringWithLostDisks(topologyOf(NAMES.slice(0, 5)), ['a', 'b']);
  const shared = [...ring.topology.owners.keys()].filter((v) => ring.isOwner(v, 'a') && ring.isOwner(v, 'b'));
  expect(shared.length).toBeGreaterThan(0);
  expect([...lostMajorities(ring, 'e', []).keys()]).toEqual(shared);
});

it('while N switches from 3 to 1, a vnode is lost only with a majority of its old owners too', () => {
  const switching = switchReads(beginChange(oneVnode(3), { kind: 'replicas', replicas: 1 }));
  const replicas = new Ring(switching, DIGEST_KEY).writeReplicas(0);
  const lost = (disks: number) =>
    lostMajorities(ringWithLostDisks(switching, replicas.slice(0, disks)), 'a', []);
  expect(lost(1).size).toBe(0);
  expect(lost(2).size).toBe(1);
});

it('a moving slot is lost with its owner while filling, and only with both of its nodes while switching', () => {
  const by = { name: 'p', disk: diskOf('p'), zone: 'z', weight: 1 };
  const filling = beginChange(oneVnode(3), { kind: 'replace', name: 'a', by, isDead: false });
  const isLost = (topology: Topology, ...names: string[]) =>
    lostMajorities(ringWithLostDisks(topology, names), 'c', []).size > 0;
  expect(isLost(filling, 'a', 'b')).toBe(true);
  expect(isLost(filling, 'p', 'b')).toBe(false);
  const switching = switchReads(filling);
  expect(isLost(switching, 'a', 'b')).toBe(false);
  expect(isLost(switching, 'p', 'b')).toBe(false);
  expect(isLost(switching, 'a', 'p', 'b')).toBe(true);
});

/** The alarm of node a in a cluster with N=5. */
function alarmOfFive(hasLostCommits: boolean) {
  const cycle: Cycle = { now: { monoMs: 0, wallMs: 7 }, effects: [] };
  const replicas = { mayHaveLostCommits: hasLostCommits, isRefilling: hasLostCommits };
  const alarm = new MajorityLossAlarm('a', new MemoryStore(diskOf('a')), DIGEST_KEY, replicas);
  alarm.adopt(cycle, new Ring(oneVnode(5), DIGEST_KEY), true);
  return { alarm, cycle, replicas };
}

it('a recovering node counts every WAL that was truncated during its recovery, and raises one alarm', () => {
  const { alarm, cycle } = alarmOfFive(true);
  alarm.onWalTruncated(cycle, 'b');
  for (let i = 0; i < 100; i++) alarm.tick(cycle);
  expect(alarm.last).toBeUndefined();
  for (const peer of ['c', 'c', 'b']) alarm.onWalTruncated(cycle, peer);
  expect(must(alarm.last, 'an alarm')).toEqual({ atMs: 7, vnodes: 1, nodes: ['a', 'b', 'c'] });
  expect(cycle.effects.filter(({ kind }) => kind === 'log')).toHaveLength(1);
});

it('a node with all its data does not add up truncated WALs, which may have recovered one by one', () => {
  const { alarm, cycle } = alarmOfFive(false);
  for (const peer of ['b', 'c', 'd']) alarm.onWalTruncated(cycle, peer);
  expect(alarm.last).toBeUndefined();
});

it('a node forgets the truncated WALs of its peers when it has recovered', () => {
  const { alarm, cycle, replicas } = alarmOfFive(true);
  alarm.onWalTruncated(cycle, 'b');
  Object.assign(replicas, { mayHaveLostCommits: false, isRefilling: false });
  alarm.tick(cycle);
  alarm.adopt(cycle, ringWithLostDisks(oneVnode(5), ['c', 'd']), true);
  expect(alarm.last).toBeUndefined();
});
