import { describe, expect, it } from 'vitest';
import { fill, keysOf, readsOf, REPAIR, stateOfBytes } from '../../../testing/rows.ts';
import { locate } from '../hints/hint-ledger.ts';
import { readyNet, storeWith } from '../../../testing/pods.ts';
import { ownersOf, ringOf, topologyOf } from '../../../testing/ring.ts';

const NAMES = ['a', 'b', 'c', 'd'];
const RING = ringOf(NAMES);
const KEYS = keysOf(240);

describe('range cleanup', () => {
  it('a member drops exactly the rows that it no longer replicates, a few megabytes at a time', () => {
    const net = readyNet(topologyOf(NAMES), {}, []);
    const store = storeWith('a', topologyOf(NAMES));
    fill(store, KEYS, stateOfBytes(400_000));
    const reads = readsOf(store);
    net.start('a', { store, repair: { ...REPAIR, everyMs: 1e9 } });
    net.run(60_000);
    const isKept = KEYS.filter((key) => ownersOf(ringOf(NAMES), key).includes('a'));
    expect(isKept.length).toBeLessThan(KEYS.length - 30);
    expect(KEYS.filter((key) => store.get('rows', locate(key)).kind === 'found')).toEqual(isKept);
    expect(reads.mostInATransaction).toBeLessThan(8_000_000);
  });

  it('a member drops rows in several commits, without pauses', () => {
    const net = readyNet(topologyOf(NAMES), {}, []);
    const store = storeWith('a', topologyOf(NAMES));
    const foreign = keysOf(6_000).filter((key) => !ownersOf(RING, key).includes('a'));
    fill(store, foreign);
    net.start('a', { store, repair: { ...REPAIR, everyMs: 1e9 } });
    net.runUntil(() => store.count('rows') < foreign.length, 5_000);
    expect(store.count('rows')).toBeGreaterThan(1_000);
    expect(net.runUntil(() => store.count('rows') === 0, 5_000)).toBe(0);
  });
});
