import { describe, expect, it } from 'vitest';
import { must } from '../assert.ts';
import { sipKey } from '../hash/siphash.ts';
import { beginChange, finishChange, switchReads } from '../placement/change.ts';
import { foundTopology } from './founding.ts';
import { PreferenceLists } from './preference-list.ts';
import { decodeTopology, NO_NODE, Ring, type Topology } from './topology.ts';

const VNODES = 256;
const NAMES = ['a', 'b', 'c', 'd', 'e', 'f', 'g'];
const OWNERS = [2, 0, 1];
const KEY = sipKey(new Uint8Array(16));
const ring = new Ring(
  {
    cluster: 'test',
    generation: 'incarnation-0001',
    epoch: 1,
    replicas: 3,
    members: NAMES.map((name, i) => ({
      name,
      disk: i.toString(16).repeat(32),
      zone: 'z',
      weight: 1,
      state: 'active' as const,
    })),
    // All vnodes have the same owners, so what differs between their lists is their fallbacks.
    owners: Array.from({ length: VNODES }, () => OWNERS),
    move: undefined,
    reaping: undefined,
    reaped: undefined,
    lost: [],
  },
  KEY,
);
const lists = Array.from({ length: VNODES }, (_, vnode) => new PreferenceLists(ring).of(vnode));

describe('preference lists', () => {
  it('a preference list has the owners in slot order, then every other member once', () => {
    for (const { owners, fallbacks } of lists) {
      expect(owners).toEqual(['c', 'a', 'b']);
      expect(fallbacks.toSorted()).toEqual(['d', 'e', 'f', 'g']);
    }
  });

  it('leads are spread evenly over the owners', () => {
    for (const name of ['a', 'b', 'c']) {
      const times = lists.filter(({ lead }) => lead === name).length;
      expect(Math.abs(times - VNODES / 3)).toBeLessThan(1);
    }
  });

  // A node that founds a cluster alone keeps slot 0 of every vnode, so leading by slot 0 would give it every
  // write.
  it('leads are spread evenly even when the members joined one by one', () => {
    const pod = (i: number) => ({ name: `n${i}`, disk: String(i).repeat(32), zone: 'z', weight: 1 });
    const config = { cluster: 'test', vnodes: VNODES, replicas: 3, members: [pod(1)] };
    let topology = foundTopology(KEY, config, [pod(1).disk]);
    for (let count = 2; count <= 6; count++) {
      topology = finishChange(switchReads(beginChange(topology, { kind: 'join', members: [pod(count)] })));
      const preferences = new PreferenceLists(new Ring(topology, KEY));
      const leads = topology.owners.map((_, vnode) => preferences.of(vnode).lead);
      for (const { name } of topology.members) {
        const times = leads.filter((lead) => lead === name).length;
        expect(Math.abs(times - VNODES / count)).toBeLessThan(3);
      }
    }
  });

  it('every coordinator computes the same preference lists', () => {
    const other = new PreferenceLists(ring);
    expect(lists.map((_, vnode) => other.of(vnode))).toEqual(lists);
  });

  // Coordinators of two releases work side by side while a cluster is upgraded.
  it('the order of fallbacks is pinned across releases', () => {
    expect([0, 1, 255].map((vnode) => must(lists[vnode], 'a list').fallbacks.join(''))).toEqual([
      'dgef',
      'gdef',
      'degf',
    ]);
  });

  it("each vnode has its own order of fallbacks, so a dead owner's load is spread", () => {
    const first = lists.map(({ fallbacks: [name] }) => name);
    // Of 256 draws from four, each comes 64 times, give or take 7. The bound is four deviations.
    for (const name of ['d', 'e', 'f', 'g']) {
      const times = first.filter((candidate) => candidate === name).length;
      expect(Math.abs(times - VNODES / 4)).toBeLessThan(28);
    }
  });
});

/** g joins and takes the last slot of every even vnode from b; e and f are leaving and own nothing. */
const MOVING: Topology = {
  ...ring.topology,
  members: ring.topology.members.map((member) =>
    member.name === 'g'
      ? { ...member, state: 'joining' as const }
      : member.name === 'e' || member.name === 'f'
        ? { ...member, state: 'leaving' as const }
        : member,
  ),
  move: {
    phase: 'filling',
    since: 1,
    transitionReplicas: Array.from({ length: VNODES }, (_, vnode) => [
      NO_NODE,
      NO_NODE,
      vnode % 2 === 0 ? 6 : NO_NODE,
    ]),
    later: [],
    weights: [1, 1, 1, 1, 1, 1, 0],
  },
};

describe('a preference list while slots move', () => {
  const moving = new Ring(MOVING, sipKey(new Uint8Array(16)));
  const preferences = new PreferenceLists(moving);

  it('a preference list has the transition replica of each moving slot, which is not a fallback', () => {
    expect(preferences.of(0)).toMatchObject({
      owners: ['c', 'a', 'b'],
      transitionReplicas: [undefined, undefined, 'g'],
    });
    expect(preferences.of(1).transitionReplicas).toEqual([undefined, undefined, undefined]);
    for (let vnode = 0; vnode < VNODES; vnode++) {
      // The joining member is never a fallback.
      const expected = ['d', 'e', 'f'];
      expect(preferences.of(vnode).fallbacks.toSorted()).toEqual(expected);
    }
    expect(lists.every(({ transitionReplicas }) => transitionReplicas.length === 0)).toBe(true);
  });

  it("leaving members come last among the fallbacks, otherwise in the vnode's usual order", () => {
    const first = new Set<string>();
    for (let vnode = 0; vnode < VNODES; vnode++) {
      const { fallbacks } = preferences.of(vnode);
      const before = must(lists[vnode], 'a list').fallbacks.filter((name) => fallbacks.includes(name));
      const leaves = (name: string) => name === 'e' || name === 'f';
      expect(fallbacks).toEqual([...before.filter((name) => !leaves(name)), ...before.filter(leaves)]);
      first.add(fallbacks.slice(-2).join());
    }
    expect(first).toEqual(new Set(['e,f', 'f,e']));
  });

  it('preference lists depend only on the topology, not on the order of look-ups', () => {
    const others = new PreferenceLists(
      new Ring(decodeTopology(moving.bytes), sipKey(new Uint8Array(16).fill(9))),
    );
    for (let vnode = VNODES - 1; vnode >= 0; vnode--) expect(others.of(vnode)).toEqual(preferences.of(vnode));
  });
});
