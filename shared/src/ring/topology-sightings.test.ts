import { describe, expect, it } from 'vitest';
import { TopologySightings } from './topology-sightings.ts';
import type { Topology } from './topology.ts';

/** Builds a topology with one voter per letter, plus one joining member. */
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

/** `old: 'ab'` means that nodes a and b were seen using the generation `old`. */
function seen(nodesByGeneration: Readonly<Record<string, string>>, atMs = 0): TopologySightings {
  const sightings = new TopologySightings();
  for (const [generation, names] of Object.entries(nodesByGeneration))
    for (const name of names.split('')) sightings.record(name, generation, `${generation} 1`, atMs);
  return sightings;
}

describe('two clusters with one name', () => {
  it('a cluster yields only to one that has more nodes and a majority of its own voters', () => {
    expect(seen({ old: 'a', new: 'bc' }).isOutnumbered(OLD, NEW, 0)).toBe(true);
    expect(seen({ old: 'a', new: 'bc' }).isOutnumbered(NEW, OLD, 0)).toBe(false);
    expect(seen({ new: 'b' }).isOutnumbered(OLD, NEW, 0)).toBe(false);
    expect(seen({ new: 'bz' }).isOutnumbered(OLD, NEW, 0)).toBe(false);
  });

  it('a cluster does not yield to an equal number of nodes, which could make both flip back and forth', () => {
    const alone = cluster('old', 'a');
    expect(seen({ old: 'a', new: 'b' }).isOutnumbered(NEW, alone, 0)).toBe(false);
    expect(seen({ old: 'a', new: 'bc' }).isOutnumbered(alone, NEW, 0)).toBe(true);
  });

  it('a node counts for the generation it was last seen in, if it was seen recently enough', () => {
    const sightings = seen({ old: 'abc' }, 1_000);
    for (const name of ['a', 'b']) sightings.record(name, 'new', 'new 1', 2_000);
    expect(sightings.isOutnumbered(OLD, NEW, 2_000)).toBe(true);
    expect(sightings.isAlive(NEW, 2_001)).toBe(false);
    sightings.record('a', 'new', 'new 1', 3_000);
    sightings.record('b', 'new', 'new 2', 3_000);
    expect(sightings.isAlive(NEW, 3_000)).toBe(true);
  });

  it("a node's generation is known only for the topology it was recently seen using", () => {
    const sightings = seen({ old: 'a' }, 1_000);
    expect(sightings.generationOf('a', 'old 1', 1_000)).toBe('old');
    for (const [name, topology, sinceMs] of [
      ['a', 'old 2', 0],
      ['b', 'old 1', 0],
      ['a', 'old 1', 1_001],
    ] as const)
      expect(sightings.generationOf(name, topology, sinceMs)).toBeUndefined();
  });
});
