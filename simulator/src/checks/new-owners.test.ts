import { sipKey } from '@circlet/shared/hash/siphash.ts';
import { prefixesOf, wholeVnode } from '@circlet/shared/merkle/range.ts';
import { markRefilled, withDisk } from '@circlet/shared/placement/change.ts';
import { foundTopology } from '@circlet/shared/ring/founding.ts';
import { positionOf, prefixOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import { keyNamed } from '../scenarios/story.ts';
import { NewOwners } from './new-owners.ts';
import { StateTransfers } from './state-transfers.ts';

const SIP_KEY = sipKey(new Uint8Array(16));
const KEY = keyNamed('k');
const POSITION = prefixOf(positionOf(KEY));
const VNODES = 2;
const VNODE = vnodeOf(positionOf(KEY), VNODES);
const [FIRST, END] = prefixesOf(wholeVnode(VNODE), VNODES);
const disk = (n: number) => n.toString(16).padStart(32, '0');

/**
 * Refills node `b` of a three-node cluster and returns the violations. `reachedBy` gives the position that each
 * other node's response reached.
 */
function violationsAfterRefill(reachedBy: Readonly<Record<string, number>>): readonly string[] {
  const members = ['a', 'b', 'c'].map((name) => ({ name, zone: 'z', weight: 1 }));
  const founded = foundTopology(
    SIP_KEY,
    { cluster: 'sim', vnodes: VNODES, replicas: 3, members },
    [1, 2, 3].map(disk),
  );
  const refilling = withDisk(founded, 'b', disk(4));
  const ring = (topology: Topology) => new Ring(topology, SIP_KEY);
  const blamed: string[] = [];
  let nowMs = 0;
  const transfers = new StateTransfers(new Map([[POSITION, KEY]]));
  const newOwners = new NewOwners({
    transfers,
    keys: () => [KEY],
    blame: (what) => blamed.push(what),
    nowMs: () => nowMs,
  });
  newOwners.onNextTopology(ring(founded), ring(refilling));
  Object.entries(reachedBy).forEach(([owner, reached], id) => {
    const request = {
      kind: 'refillRequest',
      id,
      vnode: VNODE,
      first: FIRST,
      end: END,
      rows: [],
      parts: [],
    } as const;
    const response = { kind: 'refillResponse', id, page: 0, pages: 1, reached, entries: [] } as const;
    transfers.onDelivery(
      { from: 'b', to: owner, header: { boot: 'b', toBoot: undefined }, messages: [request] },
      ++nowMs,
    );
    transfers.onDelivery(
      { from: owner, to: 'b', header: { boot: owner, toBoot: 'b' }, messages: [response] },
      ++nowMs,
    );
  });
  newOwners.onNextTopology(ring(refilling), ring(markRefilled(refilling, 'b')));
  return blamed;
}

describe('the check of new owners', () => {
  it('a refilled node that received the state of all other owners passes', () => {
    expect(violationsAfterRefill({ a: END, c: END })).toEqual([]);
  });

  it('a refilled node that skipped an owner is a violation, even if all owners agree', () => {
    expect(violationsAfterRefill({ a: END })).toEqual([
      'b serves reads without having received the state of c',
    ]);
  });

  it('a refilled node whose response ended before the key is a violation', () => {
    expect(violationsAfterRefill({ a: POSITION, c: END })).toEqual([
      'b serves reads without having received the state of a',
    ]);
  });
});
