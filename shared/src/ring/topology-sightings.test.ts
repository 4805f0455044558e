import { describe, expect, it } from 'vitest';
import { TopologySightings } from './topology-sightings.ts';
import type { Topology } from './topology.ts';

/** As many voters as there are letters, and one that is joining. */
function cluster(generation: string, names: string): Topology {
  const members = `${names}z`.split('').map((name, i) => ({
    name,
    disk: i.toString(16).repeat(32),
    zone: 'z',
    weight: 1,
    state: name === 'z' ? ('joining' as const) : ('active' as const),
  }));
  return {
    cluster: 'test',
    generation,
    epoch: 1,
    replicas: 1,
    members,
    owners: [[0]],
    move: undefined,
    reaping: undefined,
    reaped: undefined,
    lost: [],
  };
}

const [OLD, NEW] = [cluster('old', 'abc'), cluster('new', 'abc')];

/** `old: 'ab'` are those who act on the old one. */
function heard(acts: Readonly<Record<string, string>>, atMs = 0): TopologySightings {
  const census = new TopologySightings();
  for (const [incarnation, names] of Object.entries(acts))
    for (const name of names.split('')) census.record(name, incarnation, `${incarnation} 1`, atMs);
  return census;
}

describe('of two clusters with one name', () => {
  it('the one gives way on which fewer pods act, to a majority of the other', () => {
    expect(heard({ old: 'a', new: 'bc' }).isOutnumbered(OLD, NEW, 0)).toBe(true);
    expect(heard({ old: 'a', new: 'bc' }).isOutnumbered(NEW, OLD, 0)).toBe(false);
    expect(heard({ new: 'b' }).isOutnumbered(OLD, NEW, 0)).toBe(false);
    expect(heard({ new: 'bz' }).isOutnumbered(OLD, NEW, 0)).toBe(false);
  });

  it('neither gives way to as many, though these are all of its members: that could go to and fro', () => {
    const alone = cluster('old', 'a');
    expect(heard({ old: 'a', new: 'b' }).isOutnumbered(NEW, alone, 0)).toBe(false);
    expect(heard({ old: 'a', new: 'bc' }).isOutnumbered(alone, NEW, 0)).toBe(true);
  });

  it('a pod counts for the one on which it was heard to act last, for as long as is asked for', () => {
    const census = heard({ old: 'abc' }, 1_000);
    for (const name of ['a', 'b']) census.record(name, 'new', 'new 1', 2_000);
    expect(census.isOutnumbered(OLD, NEW, 2_000)).toBe(true);
    expect(census.isAlive(NEW, 2_001)).toBe(false);
    census.record('a', 'new', 'new 1', 3_000);
    census.record('b', 'new', 'new 2', 3_000);
    expect(census.isAlive(NEW, 3_000)).toBe(true);
  });

  it('the incarnation is known of a topology that was told, and of no later one', () => {
    const census = heard({ old: 'a' }, 1_000);
    expect(census.generationOf('a', 'old 1', 1_000)).toBe('old');
    for (const [name, topology, sinceMs] of [
      ['a', 'old 2', 0],
      ['b', 'old 1', 0],
      ['a', 'old 1', 1_001],
    ] as const)
      expect(census.generationOf(name, topology, sinceMs)).toBeUndefined();
  });
});
