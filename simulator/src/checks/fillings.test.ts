import { sipKey } from '@circlet/shared/hash/siphash.ts';
import { prefixesOf, wholeVnode } from '@circlet/shared/merkle/range.ts';
import { markRefilled, withDisk } from '@circlet/shared/placement/change.ts';
import { foundTopology } from '@circlet/shared/ring/founding.ts';
import { positionOf, prefixOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import { keyNamed } from '../scenarios/story.ts';
import { Fillings } from './fillings.ts';
import { Tellings } from './tellings.ts';

const SIP_KEY = sipKey(new Uint8Array(16));
const KEY = keyNamed('k');
const PLACE = prefixOf(positionOf(KEY));
const VNODES = 2;
const VNODE = vnodeOf(positionOf(KEY), VNODES);
const [FIRST, END] = prefixesOf(wholeVnode(VNODE), VNODES);
const disk = (n: number) => n.toString(16).padStart(32, '0');

/** Three pods that own everything; the disk of `b` is lost, and it is read again when `told` have answered as far as they say. */
function blamedWhenTold(told: Readonly<Record<string, number>>): readonly string[] {
  const members = ['a', 'b', 'c'].map((name) => ({ name, zone: 'z', weight: 1 }));
  const whole = foundTopology(
    SIP_KEY,
    { cluster: 'sim', vnodes: VNODES, replicas: 3, members },
    [1, 2, 3].map(disk),
  );
  const refilling = withDisk(whole, 'b', disk(4));
  const ring = (topology: Topology) => new Ring(topology, SIP_KEY);
  const blamed: string[] = [];
  let nowMs = 0;
  const tellings = new Tellings(new Map([[PLACE, KEY]]));
  const fillings = new Fillings({
    tellings,
    keys: () => [KEY],
    blame: (what) => blamed.push(what),
    nowMs: () => nowMs,
  });
  fillings.follows(ring(whole), ring(refilling));
  Object.entries(told).forEach(([owner, reached], id) => {
    const ask = {
      kind: 'refillRequest',
      id,
      vnode: VNODE,
      first: FIRST,
      end: END,
      rows: [],
      parts: [],
    } as const;
    const answer = { kind: 'refillResponse', id, page: 0, pages: 1, reached, entries: [] } as const;
    tellings.delivered(
      { from: 'b', to: owner, header: { boot: 'b', toBoot: undefined }, messages: [ask] },
      ++nowMs,
    );
    tellings.delivered(
      { from: owner, to: 'b', header: { boot: owner, toBoot: 'b' }, messages: [answer] },
      ++nowMs,
    );
  });
  fillings.follows(ring(refilling), ring(markRefilled(refilling, 'b')));
  return blamed;
}

describe('one that is read on a new disk', () => {
  it('has been told by all others what they have', () => {
    expect(blamedWhenTold({ a: END, c: END })).toEqual([]);
  });

  it('is blamed when one of them was not asked, though all may have the same', () => {
    expect(blamedWhenTold({ a: END })).toEqual(['b is read now, and c has not told it what it has']);
  });

  it('is blamed when an answer ended before the key', () => {
    expect(blamedWhenTold({ a: PLACE, c: END })).toEqual([
      'b is read now, and a has not told it what it has',
    ]);
  });
});
