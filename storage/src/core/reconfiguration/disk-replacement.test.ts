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
import { SteppedBackups } from '../../../testing/stepped-backups.ts';
import { RestoredRows } from '../refill/restored-rows.ts';

const ABC = topologyOf(['a', 'b', 'c']);
const KEYS = keysOf(400);
const NEW_DISK = 'f'.repeat(32);
const KEY = KEYS[3] as Uint8Array;

/** Starts three owners of every key, and stops a for long enough that the others mark it down. */
function withoutA(options: { readonly rows?: number; readonly repair?: RepairOptions } = {}): Net {
  const net = readyNet(ABC, {}, []);
  for (const name of ['a', 'b', 'c']) {
    const store = storeWith(name, ABC);
    fill(store, KEYS.slice(0, options.rows ?? KEYS.length));
    net.start(name, { store, seed: name.charCodeAt(0), ...options });
  }
  net.run(5_000);
  net.crash('a');
  net.run(15_000);
  net.logs.length = 0;
  net.sent.length = 0;
  return net;
}

const startNew = (net: Net, store: Store = new MemoryStore(NEW_DISK), repair?: RepairOptions): Pod =>
  net.start('a', { store, seed: 77, ...(repair && { repair }) });

/** Trees are built, but no anti-entropy round starts. */
const NO_ROUNDS = { ...REPAIR, everyMs: 2 ** 40 };

function storedTopology({ store }: Pod): Topology {
  return decodeTopology(store.readMeta('topology') ?? new Uint8Array(0));
}

const stateOfA = (pod: Pod) => storedTopology(pod).members.find(({ name }) => name === 'a');
const carriesRows = ({ kind }: Message) => kind === 'refillResponse' || kind === 'rowsResponse';
const readDigest = (net: Net, pod: Pod) =>
  net.fromCoordinator(pod, read(net, { key: KEY, want: 'digest' }))[0];

describe('replacing a lost disk (rule 13)', () => {
  // @rule 13
  it('an empty disk joins in one epoch, is refilled, and becomes active in the next', () => {
    const net = withoutA();
    const a = startNew(net);
    net.run(60_000);
    for (const name of ['a', 'b', 'c'])
      expect(stateOfA(net.pod(name))).toMatchObject({ disk: NEW_DISK, state: 'active' });
    expect(storedTopology(a).epoch).toBe(3);
    expect(rowsOf(a)).toEqual(rowsOf(net.pod('b')));
    expect(net.events('a')).toContain('refilled');
    expect(readDigest(net, a)).toMatchObject({ kind: 'readReply', role: 'owner', content: 'digest' });
  });

  // @rule 13
  it('a refilling member accepts writes at once, but is not authoritative until the refill ends', () => {
    const net = withoutA();
    net.loses = (_, to, message) => to === 'a' && carriesRows(message);
    const a = startNew(net);
    net.run(20_000);
    expect(stateOfA(a)).toMatchObject({ disk: NEW_DISK, state: 'refilling' });
    expect(a.node.readiness.ready).toBe(true);
    expect(readDigest(net, a)).toMatchObject({ kind: 'readReply', role: 'owner', content: 'suspect' });
    expect(net.fromCoordinator(a, lead(net, copyOf(9), { key: KEY }))).toMatchObject([
      { kind: 'leadReply', outcome: 'minted' },
    ]);
    expect(readDigest(net, a)).toMatchObject({ content: 'suspect' });
    expect(net.events('a')).not.toContain('row_suspect');
    net.loses = () => false;
    net.run(60_000);
    expect(readDigest(net, a)).toMatchObject({ content: 'digest' });
  });

  it('a refilling member is not backed up, because that would displace a complete backup', () => {
    const net = withoutA();
    net.loses = (_, to, message) => to === 'a' && carriesRows(message);
    const store = new MemoryStore(NEW_DISK);
    const backups = Object.assign(new SteppedBackups(store), { schedule: 'due' as const });
    const a = net.start('a', { store, seed: 77, backups });
    net.run(20_000);
    expect(stateOfA(a)?.state).toBe('refilling');
    expect(backups.state.status).toBe('none');
    net.loses = () => false;
    net.run(60_000);
    backups.finish();
    expect(backups.made).toMatchObject([{ epoch: 3 }]);
  });

  it('a restored member is not backed up while it may hold outdated rows', () => {
    const net = withoutA();
    net.loses = (_, to, message) => to === 'a' && carriesRows(message);
    const begun: string[] = [];
    const store = new MemoryStore(RESTORED_DISK.padEnd(32, 'f'));
    fill(store, KEYS);
    const begin = () => void begun.push(RestoredRows.areUnsortedIn(store) ? 'unsorted' : 'sorted');
    const backups = Object.assign(new SteppedBackups(store), { schedule: 'due' as const, begin });
    net.start('a', { store, seed: 77, backups });
    net.run(20_000);
    net.loses = () => false;
    net.run(60_000);
    expect(new Set(begun)).toEqual(new Set(['sorted']));
  });

  it('a refill waits for every other owner, since one may have the only copy of a write', () => {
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

  it('a disk is not replaced until a majority can choose the epoch', () => {
    const net = withoutA();
    const { store } = net.pod('c');
    net.crash('c');
    const a = startNew(net);
    net.run(30_000);
    expect(storedTopology(net.pod('b')).epoch).toBe(1);
    expect(a.node.readiness.ready).toBe(false);
    net.start('c', { store });
    net.run(60_000);
    expect(stateOfA(a)).toMatchObject({ disk: NEW_DISK, state: 'active' });
  });

  it('a refill compares only hashes with a source that has nothing new', () => {
    const net = withoutA({ repair: NO_ROUNDS });
    startNew(net, undefined, NO_ROUNDS);
    net.run(60_000);
    expect(net.messages('refillRequest').reduce((sum, { rows }) => sum + rows.length, 0)).toBe(0);
    const entries = net.messages('refillResponse').reduce((sum, { entries: page }) => sum + page.length, 0);
    expect(entries).toBe(KEYS.length);
  });

  it.each(['a', 'b', 'c'])('a refill resumes where it was after %s restarts', (dies) => {
    const net = withoutA();
    const a = startNew(net);
    const responses = () => net.messages('refillResponse').length;
    while (responses() < 12) net.run(10);
    const { store } = net.pod(dies);
    net.crash(dies);
    net.run(8_000);
    net.start(dies, { store, seed: 5 });
    net.run(90_000);
    const now = dies === 'a' ? net.pod('a') : a;
    expect(stateOfA(now)).toMatchObject({ disk: NEW_DISK, state: 'active' });
    expect(rowsOf(now)).toEqual(rowsOf(net.pod('b')));
    const entries = net.messages('refillResponse').reduce((sum, { entries: page }) => sum + page.length, 0);
    expect(entries).toBeLessThan(KEYS.length * 1.3);
  });

  it('a refill completes while frames are lost and duplicated', () => {
    const net = withoutA();
    // Drop frames at random: an idle node's frames are periodic, so dropping every seventh could always hit
    // the same request.
    const { next } = new Prng(1);
    net.loses = () => next() < 1 / 7;
    net.doubles = true;
    const a = startNew(net);
    net.run(180_000);
    expect(stateOfA(a)).toMatchObject({ disk: NEW_DISK, state: 'active' });
    expect(rowsOf(a)).toEqual(rowsOf(net.pod('b')));
    expect(net.logs.filter(({ level }) => level === 'alarm')).toEqual([]);
  });

  it("the same member's disk can be replaced twice", () => {
    const net = withoutA();
    startNew(net);
    net.run(60_000);
    net.crash('a');
    net.run(15_000);
    // Each boot draws its own seed, and so its own request ids. Reused ids would get no response.
    const a = net.start('a', { store: new MemoryStore('e'.repeat(32)), seed: 78 });
    net.run(60_000);
    expect(stateOfA(a)).toMatchObject({ disk: 'e'.repeat(32), state: 'active' });
    expect(storedTopology(a).epoch).toBe(5);
  });
});

it("a refill source responds once to each of a peer's last 256 requests, and remembers no more", () => {
  const net = readyNet(ABC, {});
  const b = net.pod('b');
  const { epoch, topology } = b;
  const isAnswered = (id: number) => {
    net.run(100);
    const request = { kind: 'refillRequest', id, vnode: 0, first: 0, end: 1, rows: [], parts: [] } as const;
    net.sent.length = 0;
    net.fromPeer(b, { name: 'a', epoch, topology }, request);
    net.run(100);
    return net.messages('refillResponse').length > 0;
  };
  for (let id = 1; id <= 257; id++) expect(isAnswered(id)).toBe(true);
  expect(isAnswered(2)).toBe(false);
  expect(isAnswered(1)).toBe(true);
});

describe('what may replace a member', () => {
  it('a live member is not replaced by a second node with its name', () => {
    const net = readyNet(ABC, { repair: REPAIR });
    const b = net.pod('b');
    const { epoch, topology } = b;
    for (let i = 0; i < 30; i++) {
      net.fromPeer(b, { name: 'a', epoch, topology }, { kind: 'replace', disk: NEW_DISK });
      net.run(1_000);
    }
    expect(storedTopology(b).epoch).toBe(1);
  });

  it('a replacement request for a name that is not a member is ignored', () => {
    const net = withoutA();
    const b = net.pod('b');
    const { epoch, topology } = b;
    net.fromPeer(b, { name: 'x', epoch, topology }, { kind: 'replace', disk: NEW_DISK });
    net.run(10_000);
    expect(storedTopology(b).epoch).toBe(1);
  });

  // @rule 13
  it('a disk with rows does not replace a member, because its rows may have been reaped', () => {
    const net = withoutA();
    const store = storeWith('z', ABC, new MemoryStore(NEW_DISK));
    fill(store, KEYS.slice(0, 1));
    const a = startNew(net, store);
    net.run(60_000);
    expect(storedTopology(a).epoch).toBe(1);
    expect(net.messages('replace', 'a')).toEqual([]);
    expect(net.events('a')).toContain('disk_not_in_topology');
    expect(a.node.hasUnknownDisk).toBe(true);
    expect(net.pod('b').node.hasUnknownDisk).toBe(false);
  });

  it('a replaced disk that comes back stays fenced', () => {
    const net = withoutA();
    const old = storeWith('a', ABC);
    fill(old, KEYS.slice(0, 5));
    startNew(net);
    net.run(60_000);
    net.crash('a');
    net.run(15_000);
    const a = startNew(net, old);
    net.run(60_000);
    expect(stateOfA(a)).toMatchObject({ disk: NEW_DISK, state: 'active' });
    expect(a.node.readiness).toMatchObject({ ready: false, checks: { member: false } });
  });
});
