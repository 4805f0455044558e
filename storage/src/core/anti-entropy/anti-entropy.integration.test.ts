import { Writer } from '@circlet/shared/codec/bytes.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { type Message, schemaOf } from '@circlet/shared/protocol/message.ts';
import { prefixOf, positionOf } from '@circlet/shared/ring/position.ts';
import { cases, runs } from '@circlet/shared/testing/cases.ts';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { locate } from '../hints/hint-ledger.ts';
import { copyOf, put, Replica, seen } from '../../../testing/one-key.ts';
import { damage, type Net, type Pod, readyNet, ring, storeWith } from '../../../testing/pods.ts';
import { lead, read } from '../../../testing/requests.ts';
import { topologyOf } from '../../../testing/ring.ts';
import { IN_FLIGHT_MS_MAX } from '../replica/replica.ts';
import {
  entriesSent,
  fill,
  keysOf,
  putRow,
  REPAIR,
  readsOf,
  rowsOf,
  stateOfBytes,
  stateWith,
  traffic,
} from '../../../testing/rows.ts';

/** Three nodes that each own every key. */
const ABC = topologyOf(['a', 'b', 'c']);
const KEYS = keysOf(300);
/** Long enough for every pair to compare and to send what differs. */
const ALL_ROUNDS_MS = 25_000;

/** Starts nodes whose stores already hold these rows. */
function pods(rows: Readonly<Record<string, readonly (readonly [number, number])[]>>, topology = ABC): Net {
  const net = readyNet(topology, { repair: REPAIR }, []);
  for (const { name } of topology.members) {
    const store = storeWith(name, topology);
    store.begin();
    for (const [key, n] of rows[name] ?? []) putRow(store, KEYS[key] as Uint8Array, stateWith(n));
    store.commit();
    net.start(name, { store, repair: REPAIR, seed: seedOf(name) });
  }
  net.run(3_000);
  return net;
}

const all = (n = 1) => KEYS.map((_, i) => [i, n] as const);

function areEqual(net: Net): boolean {
  const [first, ...others] = [...net.pods.values()].map(rowsOf);
  return others.every((rows) => JSON.stringify(rows) === JSON.stringify(first));
}

describe('equal owners', () => {
  it('equal owners exchange only Merkle roots, one message a round', () => {
    const net = pods({ a: all(), b: all(), c: all() });
    net.sent.length = 0;
    net.run(60_000);
    expect(Object.keys(traffic(net))).toEqual(['treeRoots']);
    expect(traffic(net)['treeRoots']).toBe(3 * 12);
    expect(net.messages('treeRoots', 'a').every(({ roots }) => roots.length === 16)).toBe(true);
  });

  it('empty owners exchange only Merkle roots', () => {
    const net = pods({});
    net.run(60_000);
    expect(Object.keys(traffic(net))).toEqual(['treeRoots']);
  });
});

describe('owners that differ', () => {
  it('anti-entropy finds one missing row in 300 and sends no other', () => {
    const net = pods({ a: all(), b: all().filter(([key]) => key !== 77), c: all() });
    net.run(ALL_ROUNDS_MS);
    expect(areEqual(net)).toBe(true);
    expect(entriesSent(net)).toBe(1);
  });

  it('anti-entropy merges concurrent states of a key on every owner', () => {
    const net = pods({ a: [[5, 1]], b: [[5, 2]], c: [[5, 3]] });
    net.run(ALL_ROUNDS_MS);
    expect(areEqual(net)).toBe(true);
    const [answer] = net.fromCoordinator(net.pod('a'), read(net, { key: KEYS[5] as Uint8Array }));
    expect(answer).toMatchObject({ kind: 'readReply', content: 'state' });
  });

  it('an empty owner receives each row exactly once', () => {
    const net = pods({ a: all(), c: all() });
    net.run(ALL_ROUNDS_MS);
    expect(areEqual(net)).toBe(true);
    expect(entriesSent(net)).toBe(KEYS.length);
  });

  it('owners converge from any differences while frames are lost and duplicated', async () => {
    const row = fc.tuple(fc.nat({ max: KEYS.length - 1 }), fc.integer({ min: 1, max: 4 }));
    const rows = fc.uniqueArray(row, { selector: ([key]) => key, maxLength: 120 });
    await fc.assert(
      fc.property(rows, rows, rows, fc.nat(), (a, b, c, seed) => {
        const net = pods({ a, b, c });
        const prng = new Prng(seed);
        net.loses = (_, __, message) => isAntiEntropy(message) && prng.next() < 0.3;
        net.doubles = true;
        net.run(20_000);
        net.loses = () => false;
        net.run(ALL_ROUNDS_MS);
        expect(areEqual(net)).toBe(true);
        expect(net.logs.filter(({ level }) => level === 'alarm')).toEqual([]);
      }),
      runs(25),
    );
  });

  it('anti-entropy descends below a leaf that has too many rows to list', () => {
    const topology = { ...ABC, owners: ABC.owners.slice(0, 1) };
    const many = keysOf(12_000);
    const net = readyNet(topology, {}, []);
    for (const name of ['a', 'b', 'c']) {
      const store = storeWith(name, topology);
      fill(store, name === 'b' ? many.filter((_, i) => i !== 4_321) : many);
      net.start(name, { store, repair: REPAIR, seed: seedOf(name) });
    }
    net.run(ALL_ROUNDS_MS);
    expect(net.pods.get('b')?.store.count('rows')).toBe(many.length);
    // Each other owner may find the difference.
    expect(entriesSent(net)).toBeLessThanOrEqual(2);
    expect(net.messages('treeNodes').map(({ level }) => level)).toContain(2);
  });

  it('anti-entropy sends large rows without reading more than about a frame at once', () => {
    const topology = { ...ABC, owners: ABC.owners.slice(0, 1) };
    const net = readyNet(topology, {}, []);
    const reads = ['a', 'b', 'c'].map((name) => {
      const store = storeWith(name, topology);
      if (name !== 'b') fill(store, KEYS.slice(0, 60), stateOfBytes(100_000));
      net.start(name, { store, repair: REPAIR, seed: seedOf(name) });
      return readsOf(store);
    });
    net.run(ALL_ROUNDS_MS);
    expect(reads.every(({ mostAtOnce }) => mostAtOnce < 1_200_000)).toBe(true);
    expect(areEqual(net)).toBe(true);
  });

  it('anti-entropy finds one missing large row without reading all the others', () => {
    const topology = { ...ABC, owners: ABC.owners.slice(0, 1) };
    const net = readyNet(topology, {}, []);
    const large = stateOfBytes(400_000);
    const reads = ['a', 'b', 'c'].map((name) => {
      const store = storeWith(name, topology);
      fill(store, KEYS.slice(0, name === 'b' ? 11 : 12), large);
      net.start(name, { store, repair: REPAIR, seed: seedOf(name) });
      return readsOf(store);
    });
    net.run(ALL_ROUNDS_MS);
    expect(Math.max(...reads.map(({ mostAtOnce }) => mostAtOnce))).toBeLessThan(1_700_000);
    expect(areEqual(net)).toBe(true);
    expect(entriesSent(net)).toBe(1);
  });

  it('owners converge when rows are written during the comparison', () => {
    const net = pods({ a: all(), b: all(), c: all() });
    for (let i = 0; i < 200; i++) {
      const key = KEYS[i] as Uint8Array;
      for (const name of ['a', 'b', 'c']) {
        const led = net.fromCoordinator(net.pod(name), lead(net, copyOf(i + 10), { key })).at(-1);
        expect(led).toMatchObject({ kind: 'leadReply' });
        net.run(7);
      }
    }
    net.run(ALL_ROUNDS_MS);
    expect(areEqual(net)).toBe(true);
  });
});

describe('a transfer that outlasts many rounds', () => {
  it.each([6_000, 12_000])('a round that waited behind a transfer does not repeat it (%i B/s)', (rate) => {
    const two = topologyOf(['a', 'b']);
    const many = keysOf(3_000);
    const net = readyNet(two, {}, []);
    for (const name of ['a', 'b']) {
      const store = storeWith(name, two);
      if (name === 'a') fill(store, many);
      net.start(name, { store, repair: { ...REPAIR, bytesPerSecond: rate }, seed: 2 + seedOf(name) });
    }
    net.run(120_000);
    expect(areEqual(net)).toBe(true);
    expect(entriesSent(net)).toBe(many.length);
  });
});

describe('an interrupted transfer', () => {
  it.each(['a', 'b', 'c'])('a transfer resumes with the missing rows after %s restarts', (dies) => {
    const many = keysOf(3_000);
    const slow = { ...REPAIR, bytesPerSecond: 100_000 };
    const net = readyNet(ABC, {}, []);
    for (const name of ['a', 'b', 'c']) {
      const store = storeWith(name, ABC);
      if (name !== 'b') fill(store, many);
      net.start(name, { store, repair: slow, seed: seedOf(name) });
    }
    const arrived = () => net.pod('b').store.count('rows');
    while (arrived() < 500) net.run(50);
    const { store } = net.pod(dies);
    net.crash(dies);
    net.run(2_000);
    const before = store.count('rows');
    net.start(dies, { store, repair: slow, seed: 99 });
    net.run(60_000);
    expect(areEqual(net)).toBe(true);
    expect(before).toBeLessThan(many.length + (dies === 'b' ? 0 : 1));
    // Only the rows that were in flight at the crash are sent twice.
    expect(entriesSent(net)).toBeLessThan(many.length * 1.2);
  });
});

describe('rounds in a large cluster', () => {
  const many = topologyOf(Array.from({ length: 12 }, (_, i) => String.fromCharCode(97 + i)));
  const owners = many.owners.map((_, i) => [i % 4, 4 + (i % 4), 8 + (i % 4)]);
  /** Each node shares its vnodes with two others, and none with the other nine. */
  const topology = { ...many, owners };
  const roundsWith = (net: Net, name: string) =>
    net.sent.flatMap(({ from, to, message }) =>
      message.kind === 'treeRoots' && to.name === name ? [from] : [],
    );

  it('a node starts rounds only with peers that share a vnode', () => {
    const net = readyNet(topology, { repair: REPAIR });
    net.run(20_000);
    expect(roundsWith(net, 'a').toSorted()).toEqual(['e', 'e', 'i', 'i']);
  });

  it('peers start their next round with a node that was down', () => {
    // Every pair of nodes shares a vnode.
    const pairs = many.members.flatMap((_, i) => many.members.slice(i + 1).map((__, j) => [i, i + 1 + j]));
    const net = readyNet({ ...many, replicas: 2, owners: pairs.slice(0, 64) }, { repair: REPAIR });
    const { store } = net.pod('c');
    net.crash('c');
    net.run(35_000);
    net.sent.length = 0;
    net.start('c', { store, repair: REPAIR });
    net.run(7_000);
    expect(new Set(roundsWith(net, 'c')).size).toBe(11);
  });
});

describe('an owner whose disk is full', () => {
  /** b lacks a hundred rows, has twenty outdated ones, and has the only copy of one. */
  function withFullDisk(): Net {
    const net = readyNet(ABC, {}, []);
    for (const name of ['a', 'b', 'c']) {
      const store = storeWith(name, ABC);
      store.begin();
      KEYS.slice(0, name === 'b' ? 199 : 299).forEach((key, i) => {
        putRow(store, key, name === 'b' || i >= 20 ? stateWith(1) : OVERWRITTEN);
      });
      if (name === 'b') putRow(store, ONLY_AT_B, stateWith(5));
      store.commit();
      Object.assign(store, { readOnly: name === 'b' });
      net.start(name, { store, repair: REPAIR, seed: seedOf(name) });
    }
    return net;
  }
  const ONLY_AT_B = KEYS[299] as Uint8Array;
  const replica = new Replica('y');
  replica.merge(stateWith(1));
  put(replica, copyOf(2), seen(replica));
  const OVERWRITTEN = replica.state;

  it('an owner with a full disk receives no rows, and its peers fetch the row that only it has', () => {
    const net = withFullDisk();
    net.run(60_000);
    const sentToB = net.sent.filter(({ to }) => to.name === 'b').map(({ message }) => message.kind);
    expect(sentToB).not.toContain('rowsResponse');
    for (const name of ['a', 'c'])
      expect(net.pod(name).store.get('rows', locate(ONLY_AT_B))).toMatchObject({ kind: 'found' });
    Object.assign(net.pod('b').store, { readOnly: false });
    net.run(ALL_ROUNDS_MS);
    expect(areEqual(net)).toBe(true);
  });

  it('an owner with a full disk sends its outdated rows once, not in every round', () => {
    const net = withFullDisk();
    net.run(ALL_ROUNDS_MS);
    expect(entriesSent(net, 'b')).toBeGreaterThan(20);
    net.sent.length = 0;
    net.run(60_000);
    expect(entriesSent(net)).toBe(0);
  });
});

describe('the repair budget', () => {
  it('anti-entropy keeps to its configured bytes per second', () => {
    const many = keysOf(2_000);
    const net = readyNet(ABC, {}, []);
    for (const name of ['a', 'b']) {
      const store = storeWith(name, ABC);
      if (name === 'a') fill(store, many);
      net.start(name, { store, repair: { ...REPAIR, bytesPerSecond: 20_000 }, seed: seedOf(name) });
    }
    while (net.pod('b').store.count('rows') === 0) net.run(50);
    net.sent.length = 0;
    net.run(5_000);
    const bytes = net.sent
      .filter(({ from }) => from === 'a')
      .reduce((sum, { message }) => sum + sizeOf(message), 0);
    expect(bytes).toBeGreaterThan(80_000);
    expect(bytes).toBeLessThan(120_000);
  });
});

describe('a corrupt row', () => {
  const key = KEYS[9] as Uint8Array;
  const at = locate(key);
  const isCorrupt = (pod: Pod) => pod.store.get('rows', at).kind === 'corrupt';

  it('the scrub finds a corrupt row and repairs it from peers, without a read and without sending it', () => {
    const net = pods({ a: all(), b: all(), c: all() });
    damage(net.pod('b'), 'rows', at);
    net.run(70_000);
    expect(isCorrupt(net.pod('b'))).toBe(false);
    expect(rowsOf(net.pod('b'))).toEqual(rowsOf(net.pod('a')));
    const sentByB = net.messages('rowsResponse', 'b').flatMap(({ entries }) => entries);
    expect(sentByB).toEqual([]);
  });

  it('a repaired row becomes authoritative after a second round of requests', () => {
    const net = pods({ a: all(), b: all(), c: all() });
    damage(net.pod('b'), 'rows', at);
    const readDigest = () => net.fromCoordinator(net.pod('b'), read(net, { key, want: 'digest' }))[0];
    while (isCorrupt(net.pod('b'))) net.run(1_000);
    expect(readDigest()).toMatchObject({ kind: 'readReply', content: 'suspect' });
    net.run(IN_FLIGHT_MS_MAX - 5_000);
    expect(readDigest()).toMatchObject({ kind: 'readReply', content: 'suspect' });
    net.run(10_000);
    expect(readDigest()).toMatchObject({ kind: 'readReply', content: 'digest' });
    expect(net.events('b')).toContain('row_healed');
  });

  it('a repaired row stays suspect while another owner is down', () => {
    const net = pods({ a: all(), b: all(), c: all() });
    net.crash('c');
    damage(net.pod('b'), 'rows', at);
    net.run(3 * IN_FLIGHT_MS_MAX);
    const readDigest = () => net.fromCoordinator(net.pod('b'), read(net, { key, want: 'digest' }))[0];
    expect(readDigest()).toMatchObject({ content: 'suspect' });
    net.start('c', { store: storeWith('c', ABC), repair: REPAIR });
    net.run(IN_FLIGHT_MS_MAX);
    expect(readDigest()).toMatchObject({ content: 'digest' });
  });

  it('a corrupt row that no peer has stays suspect, and is finally dropped with an alarm', () => {
    const net = pods({ b: [[9, 1]] });
    // Corrupt it before the peers can fetch it.
    damage(net.pod('b'), 'rows', at);
    const readDigest = () => net.fromCoordinator(net.pod('b'), read(net, { key, want: 'digest' }))[0];
    net.run(IN_FLIGHT_MS_MAX - 1_000);
    expect(readDigest()).toMatchObject({ content: 'suspect' });
    net.run(2 * IN_FLIGHT_MS_MAX);
    expect(readDigest()).toMatchObject({ content: 'absent' });
    expect(net.events('b')).toContain('row_lost');
    expect(areEqual(net)).toBe(true);
  });

  it('a corrupt row is dropped with an alarm in a cluster of one node', () => {
    const ALONE = topologyOf(['a']);
    const net = pods({ a: [[9, 1]] }, ALONE);
    damage(net.pod('a'), 'rows', at);
    net.run(4 * IN_FLIGHT_MS_MAX);
    expect(net.events('a')).toContain('row_lost');
    expect(net.fromCoordinator(net.pod('a'), read(net, { key, want: 'digest' }))[0]).toMatchObject({
      content: 'absent',
    });
  });

  it('a row that vanished from the store is detected and fetched again', () => {
    const net = pods({ a: all(), b: all(), c: all() });
    const { store } = net.pod('b');
    store.begin();
    store.delete('rows', at);
    store.commit();
    net.run(100_000);
    expect(net.events('b')).toContain('rows_vanished');
    expect(areEqual(net)).toBe(true);
  });
});

it('the scrub restores a row that is missing from the key index', () => {
  const net = readyNet(ABC, { repair: REPAIR }, []);
  const store = storeWith('a', ABC);
  let isIndexed = false;
  store.isIndexed = () => isIndexed;
  store.reindex = () => void (isIndexed = true);
  store.begin();
  putRow(store, KEYS[0] as Uint8Array, stateWith(1));
  store.commit();
  net.start('a', { store, repair: REPAIR, seed: seedOf('a') });
  net.run(70_000);
  expect(isIndexed).toBe(true);
  expect(net.events('a').filter((event) => event === 'names_damaged')).toHaveLength(1);
});

describe('invalid and excessive messages', () => {
  const range = { vnode: 0, level: 0, index: 0, full: false };
  const hashes = Array.from({ length: 16 }, () => '12345678');
  const bad: readonly Message[] = [
    { kind: 'treeRoots', roots: [{ vnode: 16, hash: '0123456789abcdef' }] },
    { kind: 'treeRoots', roots: [0, 0].map((vnode) => ({ vnode, hash: '0123456789abcdef' })) },
    { kind: 'treeNodes', ...range, vnode: 16, hashes },
    { kind: 'treeNodes', ...range, index: 1, hashes },
    { kind: 'treeNodes', ...range, level: 11, hashes },
    { kind: 'treeNodes', ...range, level: 10, hashes },
    { kind: 'treeNodes', ...range, hashes: hashes.slice(1) },
    { kind: 'treeRows', ...range, level: 2, index: 256, rows: [] },
    { kind: 'treeRows', ...range, rows: [{ offset: Number.MAX_SAFE_INTEGER, hash: '12345678', dots: 0 }] },
    { kind: 'rowsRequest', id: 0, prefixes: [2 ** 52] },
    { kind: 'rowsRequest', id: 1, prefixes: [1, 2] },
    { kind: 'rowsResponse', requestId: 1, page: 0, pages: 0, more: false, entries: [] },
    { kind: 'rowsResponse', requestId: 1, page: 3, pages: 3, more: false, entries: [] },
    { kind: 'rowsResponse', requestId: 1, page: 0, pages: 2 ** 40, more: false, entries: [] },
  ];

  it.each(bad.map((message) => [message.kind, message] as const))(
    'an invalid %s message is logged and gets no response: %j',
    (_, message) => {
      const net = pods({ a: all() });
      const a = net.pod('a');
      net.logs.length = 0;
      net.sent.length = 0;
      net.fromPeer(a, { name: 'b', epoch: a.epoch, topology: a.topology }, message);
      net.run(500);
      expect(net.events('a')).toContain('bad_message');
      expect([...net.messages('rowsResponse', 'a'), ...net.messages('treeNodes', 'a')]).toEqual([]);
    },
  );

  it('thousands of requests for all rows are served within the budget', () => {
    const net = pods({ a: all() });
    const a = net.pod('a');
    net.sent.length = 0;
    const ask: Message = {
      kind: 'rowsRequest',
      id: 0,
      prefixes: KEYS.map((key) => prefixOf(positionOf(key))),
    };
    for (let i = 0; i < cases(10_000); i++)
      net.fromPeer(a, { name: 'b', epoch: a.epoch, topology: a.topology }, ask);
    net.run(1_000);
    const bytes = entriesSent(net, 'a') * 100;
    expect(bytes).toBeLessThan(2 * REPAIR.bytesPerSecond);
    // The node still serves writes.
    const led = net.fromCoordinator(a, lead(net, copyOf(5), { key: KEYS[0] as Uint8Array })).at(-1);
    expect(led).toMatchObject({ kind: 'leadReply' });
  });

  it('a node ignores Merkle roots of a vnode that it does not own', () => {
    const topology = topologyOf(['a', 'b', 'c', 'd', 'e']);
    const net = readyNet(topology, { repair: REPAIR });
    const a = net.pod('a');
    const vnode = topology.owners.findIndex((_, i) => ring(topology).slotOf(i, 'a') < 0);
    net.sent.length = 0;
    net.fromPeer(
      a,
      { name: 'b', epoch: a.epoch, topology: a.topology },
      { kind: 'treeRoots', roots: [{ vnode, hash: '0123456789abcdef' }] },
    );
    net.run(300);
    expect(traffic(net)).toEqual({});
  });
});

/** Gives each node its own seed, so that rounds start at different times. */
const seedOf = (name: string) => name.charCodeAt(0);

function sizeOf(message: Message): number {
  const writer = new Writer();
  schemaOf(message.kind).schema.write(writer, message);
  return writer.size;
}

function isAntiEntropy({ kind }: Message): boolean {
  return kind.startsWith('tree') || kind.startsWith('rows');
}
