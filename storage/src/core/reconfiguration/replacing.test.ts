import { NO_BACKUPS } from '@circlet/shared/protocol/backup.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { decodeTopology, RESTORED_DISK, type Topology } from '@circlet/shared/ring/topology.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { describe, expect, it } from 'vitest';
import { fill, keysOf, REPAIR, rowsOf } from '../../../testing/rows.ts';
import type { RepairOptions } from '../anti-entropy/anti-entropy.ts';
import { MemoryStore } from '../store/memory-store.ts';
import { copyOf } from '../../../testing/one-key.ts';
import { type Net, type Pod, readyNet, storeWith } from '../../../testing/pods.ts';
import { lead, read } from '../../../testing/requests.ts';
import { topologyOf } from '../../../testing/ring.ts';
import type { Store } from '../store/store.ts';
import { RestoredRows } from '../refill/restored-rows.ts';

const ABC = topologyOf(['a', 'b', 'c']);
const KEYS = keysOf(400);
const NEW_DISK = 'f'.repeat(32);
const KEY = KEYS[3] as Uint8Array;

/** Three owners of everything, and then A is gone for so long that the others have noticed. */
function withoutA(options: { readonly rows?: number; readonly repair?: RepairOptions } = {}): Net {
  const net = readyNet(ABC, {}, []);
  for (const name of ['a', 'b', 'c']) {
    const store = storeWith(name, ABC);
    fill(store, KEYS.slice(0, options.rows ?? KEYS.length));
    net.start(name, { store, seed: name.charCodeAt(0), ...options });
  }
  net.run(5_000);
  net.stop('a');
  net.run(15_000);
  net.notices.length = 0;
  net.sent.length = 0;
  return net;
}

const startNew = (net: Net, store: Store = new MemoryStore(NEW_DISK), repair?: RepairOptions): Pod =>
  net.start('a', { store, seed: 77, ...(repair && { repair }) });

/** Trees are built, and nobody begins a round. */
const NO_ROUNDS = { ...REPAIR, everyMs: 2 ** 40 };

function document({ store }: Pod): Topology {
  return decodeTopology(store.readMeta('topology') ?? new Uint8Array(0));
}

const stateOfA = (pod: Pod) => document(pod).members.find(({ name }) => name === 'a');
const isLedger = ({ kind }: Message) => kind === 'refillResponse' || kind === 'rowsResponse';
const answer = (net: Net, pod: Pod) => net.ask(pod, read(net, { key: KEY, want: 'digest' }))[0];

/** How many rows the scans of a store have returned so far. */
function rowsReadOf(store: Store): () => number {
  let rows = 0;
  const scanWithin = store.scanWithin.bind(store);
  store.scanWithin = (...asked) => {
    const part = scanWithin(...asked);
    rows += part.entries.length;
    return part;
  };
  return () => rows;
}

describe('a member that comes back with an empty disk (rule 13)', () => {
  // @rule 13
  it('is named by an epoch, refilled from all others, and active by the next', () => {
    const net = withoutA();
    const a = startNew(net);
    net.run(60_000);
    for (const name of ['a', 'b', 'c'])
      expect(stateOfA(net.pod(name))).toMatchObject({ disk: NEW_DISK, state: 'active' });
    expect(document(a).epoch).toBe(3);
    expect(rowsOf(a)).toEqual(rowsOf(net.pod('b')));
    expect(net.events('a')).toContain('refilled');
    expect(answer(net, a)).toMatchObject({ kind: 'readReply', role: 'owner', content: 'digest' });
  });

  // @rule 13
  it('takes writes at once and vouches for nothing until it has everything', () => {
    const net = withoutA();
    net.loses = (_, to, message) => to === 'a' && isLedger(message);
    const a = startNew(net);
    net.run(20_000);
    expect(stateOfA(a)).toMatchObject({ disk: NEW_DISK, state: 'refilling' });
    expect(a.node.readiness.ready).toBe(true);
    expect(answer(net, a)).toMatchObject({ kind: 'readReply', role: 'owner', content: 'suspect' });
    expect(net.ask(a, lead(net, copyOf(9), { key: KEY }))).toMatchObject([
      { kind: 'leadReply', outcome: 'minted' },
    ]);
    expect(answer(net, a)).toMatchObject({ content: 'suspect' });
    expect(net.events('a')).not.toContain('row_suspect');
    net.loses = () => false;
    net.run(60_000);
    expect(answer(net, a)).toMatchObject({ content: 'digest' });
  });

  it('is not backed up before it has everything: that would push out an older backup that has it', () => {
    const net = withoutA();
    net.loses = (_, to, message) => to === 'a' && isLedger(message);
    const begun: number[] = [];
    const backups = { state: NO_BACKUPS, isDue: true, begin: (epoch: number) => void begun.push(epoch) };
    const a = net.start('a', { store: new MemoryStore(NEW_DISK), seed: 77, backups });
    net.run(20_000);
    expect([stateOfA(a)?.state, begun]).toEqual(['refilling', []]);
    net.loses = () => false;
    net.run(60_000);
    expect(begun[0]).toBe(3);
  });

  it('nor is a restored one, whose backup would pass old rows off as of today (seed 1017448)', () => {
    const net = withoutA();
    net.loses = (_, to, message) => to === 'a' && isLedger(message);
    const begun: string[] = [];
    const store = new MemoryStore(RESTORED_DISK.padEnd(32, 'f'));
    fill(store, KEYS);
    const begin = () => void begun.push(RestoredRows.areIn(store, true) ? 'unsorted' : 'sorted');
    net.start('a', { store, seed: 77, backups: { state: NO_BACKUPS, isDue: true, begin } });
    net.run(20_000);
    net.loses = () => false;
    net.run(60_000);
    expect(new Set(begun)).toEqual(new Set(['sorted']));
  });

  it('waits for every other owner: one of them may be the only one that has a write', () => {
    const net = withoutA();
    net.loses = (from, _, message) => from === 'c' && message.kind === 'refillResponse';
    const a = startNew(net);
    net.run(60_000);
    expect(stateOfA(a)).toMatchObject({ disk: NEW_DISK, state: 'refilling' });
    expect(rowsOf(a)).toEqual(rowsOf(net.pod('b')));
    net.loses = () => false;
    net.run(60_000);
    expect(stateOfA(a)).toMatchObject({ state: 'active' });
  });

  it('and for a majority that can choose the epoch', () => {
    const net = withoutA();
    const { store } = net.pod('c');
    net.stop('c');
    const a = startNew(net);
    net.run(30_000);
    expect([document(net.pod('b')).epoch, a.node.readiness.ready]).toEqual([1, false]);
    net.start('c', { store });
    net.run(60_000);
    expect(stateOfA(a)).toMatchObject({ disk: NEW_DISK, state: 'active' });
  });

  it('compares hashes of vnodes with an owner that has only what another has told already, and no rows', () => {
    const net = withoutA({ repair: NO_ROUNDS });
    startNew(net, undefined, NO_ROUNDS);
    net.run(60_000);
    expect(net.messages('refillRequest').reduce((sum, { rows }) => sum + rows.length, 0)).toBe(0);
    const entries = net.messages('refillResponse').reduce((sum, { entries: of }) => sum + of.length, 0);
    expect(entries).toBe(KEYS.length);
  });

  it('has others read for a tenth of their time: so many rows a second', () => {
    const topology = { ...ABC, owners: ABC.owners.slice(0, 1) };
    const net = readyNet(topology, {}, []);
    const many = keysOf(12_000);
    const stores = ['b', 'c'].map((name) => {
      const store = storeWith(name, topology);
      fill(store, many);
      net.start(name, { store, seed: name.charCodeAt(0) });
      return store;
    });
    net.run(20_000);
    const counts = stores.map(rowsReadOf);
    const a = startNew(net);
    while (a.store.count('rows') < 1_000) net.run(1);
    const before = counts.map((count) => count());
    net.run(250);
    counts.forEach((count, i) => expect(count() - (before[i] ?? 0)).toBeLessThanOrEqual(11 * 512));
    net.run(30_000);
    expect(a.store.count('rows')).toBe(many.length);
  });

  it.each(['a', 'b', 'c'])('goes on where it was when %s dies in the middle', (dies) => {
    const net = withoutA();
    const a = startNew(net);
    const told = () => net.messages('refillResponse').length;
    while (told() < 12) net.run(10);
    const { store } = net.pod(dies);
    net.stop(dies);
    net.run(8_000);
    net.start(dies, { store, seed: 5 });
    net.run(90_000);
    const now = dies === 'a' ? net.pod('a') : a;
    expect(stateOfA(now)).toMatchObject({ disk: NEW_DISK, state: 'active' });
    expect(rowsOf(now)).toEqual(rowsOf(net.pod('b')));
    const entries = net.messages('refillResponse').reduce((sum, { entries: of }) => sum + of.length, 0);
    expect(entries).toBeLessThan(KEYS.length * 1.3);
  });

  it('with frames lost and doubled, too', () => {
    const net = withoutA();
    // Not every seventh: the frames of a pod at rest have a period too, and the same question could be lost for ever.
    const { next } = new Prng(1);
    net.loses = () => next() < 1 / 7;
    net.doubles = true;
    const a = startNew(net);
    net.run(180_000);
    expect(stateOfA(a)).toMatchObject({ disk: NEW_DISK, state: 'active' });
    expect(rowsOf(a)).toEqual(rowsOf(net.pod('b')));
    expect(net.notices.filter(({ level }) => level === 'alarm').map(({ event }) => event)).toEqual([
      'disk_not_in_topology',
    ]);
  });

  it('twice', () => {
    const net = withoutA();
    startNew(net);
    net.run(60_000);
    net.stop('a');
    net.run(15_000);
    // Each life draws a seed of its own (`pod.ts`), and with it the ids of its questions: none is answered twice.
    const a = net.start('a', { store: new MemoryStore('e'.repeat(32)), seed: 78 });
    net.run(60_000);
    expect(stateOfA(a)).toMatchObject({ disk: 'e'.repeat(32), state: 'active' });
    expect(document(a).epoch).toBe(5);
  });
});

it('an owner answers none of the last 256 questions of a refill again, and remembers no more', () => {
  const net = readyNet(ABC, {});
  const b = net.pod('b');
  const { epoch, topology } = b;
  const isAnswered = (id: number) => {
    net.run(100);
    const ask = { kind: 'refillRequest', id, vnode: 0, first: 0, end: 1, rows: [], parts: [] } as const;
    net.sent.length = 0;
    net.tell(b, { name: 'a', epoch, topology }, ask);
    net.run(100);
    return net.messages('refillResponse').length > 0;
  };
  for (let id = 1; id <= 257; id++) expect(isAnswered(id)).toBe(true);
  expect([isAnswered(2), isAnswered(1)]).toEqual([false, true]);
});

describe('nobody else takes the place of a member', () => {
  it('not while it lives: a second pod under its name gets nothing', () => {
    const net = readyNet(ABC, { repair: REPAIR });
    const b = net.pod('b');
    const { epoch, topology } = b;
    for (let i = 0; i < 30; i++) {
      net.tell(b, { name: 'a', epoch, topology }, { kind: 'replace', disk: NEW_DISK });
      net.run(1_000);
    }
    expect(document(b).epoch).toBe(1);
  });

  it('not a name that is no member', () => {
    const net = withoutA();
    const b = net.pod('b');
    const { epoch, topology } = b;
    net.tell(b, { name: 'x', epoch, topology }, { kind: 'replace', disk: NEW_DISK });
    net.run(10_000);
    expect(document(b).epoch).toBe(1);
  });

  // @rule 13
  it('not a pod that has rows: what an old disk has may be superseded, and reaped', () => {
    const net = withoutA();
    const store = storeWith('z', ABC, new MemoryStore(NEW_DISK));
    fill(store, KEYS.slice(0, 1));
    const a = startNew(net, store);
    net.run(60_000);
    expect(document(a).epoch).toBe(1);
    expect(net.messages('replace', 'a')).toEqual([]);
    expect(net.events('a')).toContain('disk_not_in_topology');
  });

  it('not the old disk, when it comes back after all: it is fenced for good', () => {
    const net = withoutA();
    const old = storeWith('a', ABC);
    fill(old, KEYS.slice(0, 5));
    startNew(net);
    net.run(60_000);
    net.stop('a');
    net.run(15_000);
    const a = startNew(net, old);
    net.run(60_000);
    expect(stateOfA(a)).toMatchObject({ disk: NEW_DISK, state: 'active' });
    expect(a.node.readiness).toMatchObject({ ready: false, checks: { member: false } });
  });
});
