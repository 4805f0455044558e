import { sipKey } from '@circlet/shared/hash/siphash.ts';
import type { Message, MessageOf } from '@circlet/shared/protocol/message.ts';
import {
  configDigest,
  type FoundingConfig,
  foundTopology,
  rosterDigest,
  withSeal,
  UNSIGNED,
} from '@circlet/shared/ring/founding.ts';
import { decodeTopology, encodeTopology, type Topology } from '@circlet/shared/ring/topology.ts';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type Crash, FoundingWorld } from '../../testing/founding-world.ts';
import { MemoryStore } from './store/memory-store.ts';
import { DIGEST_KEY } from '../../testing/one-key.ts';
import { configOf, Net, NO_RING, type Pod, ring, storeWith } from '../../testing/pods.ts';
import { diskOf, topologyOf } from '../../testing/ring.ts';

const NAMES = ['a', 'b', 'c'];
const CONFIG = configOf(...NAMES);
const DISKS = NAMES.map(diskOf);
const OTHER_DISK = 'f'.repeat(32);

const ready = (net: Net) => [...net.pods.values()].map(({ name, node }) => `${name} ${node.readiness.ready}`);
const epochs = (net: Net) => [...net.pods.values()].map(({ name, epoch }) => `${name} ${epoch}`);

/** Returns the announcement of a founder with this configuration, signed if a roster is given. */
function presenceOf(
  name: string,
  { disk = diskOf(name), roster, key = DIGEST_KEY, config = CONFIG }: PresenceOptions = {},
): MessageOf<'foundingRequest'>['presence'] {
  const digest = roster === undefined ? UNSIGNED : rosterDigest(key, config, roster);
  return withSeal(key, { config: configDigest(key, config), name, disk, roster: digest });
}

interface PresenceOptions {
  readonly disk?: string;
  readonly roster?: readonly string[];
  readonly key?: typeof DIGEST_KEY;
  readonly config?: FoundingConfig;
}

const foundingRequest = (name: string, options: PresenceOptions = {}) =>
  ({ kind: 'foundingRequest', presence: presenceOf(name, options) }) as const;
const foundingResponse = (name: string, options: PresenceOptions = {}) =>
  ({ kind: 'foundingResponse', presence: presenceOf(name, options) }) as const;
const isFounding = (message: Message) =>
  message.kind === 'foundingRequest' || message.kind === 'foundingResponse';

function presenceIn(message: Message): MessageOf<'foundingRequest'>['presence'] | undefined {
  return message.kind === 'foundingRequest' || message.kind === 'foundingResponse'
    ? message.presence
    : undefined;
}

const isSigned = (message: Message) => (presenceIn(message)?.roster ?? UNSIGNED) !== UNSIGNED;

const reasons = (net: Net, by: string) => [
  ...new Set(
    net.logs.flatMap(({ by: noticed, event, level, fields }) =>
      noticed === by && event === 'founding_mismatch'
        ? [`${level}: ${fields?.['from']}: ${fields?.['reason']}`]
        : [],
    ),
  ),
];

function documentOf({ store }: Pod): Topology {
  return decodeTopology(store.readMeta('topology') ?? new Uint8Array(0));
}

describe('founding by three nodes with empty stores', () => {
  it('three empty nodes that start together agree on epoch 1 and become ready', () => {
    const net = new Net();
    for (const name of NAMES) net.start(name, { founding: CONFIG });
    net.run(500);
    const digests = new Set([...net.pods.values()].map(({ topology, epoch }) => `${epoch} ${topology}`));
    expect(digests.size).toBe(1);
    expect(net.pod('a').epoch).toBe(1);
    expect(documentOf(net.pod('b'))).toEqual(foundTopology(DIGEST_KEY, CONFIG, DISKS));
    // The wait for peers is not over yet, but each node has received gossip from the others.
    net.run(1500);
    expect(ready(net)).toEqual(['a true', 'b true', 'c true']);
    expect(net.logs.filter(({ level }) => level === 'alarm' || level === 'warn')).toEqual([]);
  });

  it('founders wait for the last initial member indefinitely, and sign nothing before it appears', () => {
    const net = new Net();
    net.start('a', { founding: CONFIG });
    net.run(5000);
    net.start('b', { founding: CONFIG });
    net.run(60_000);
    expect(net.events('a')).not.toContain('topology_adopted');
    expect(net.pod('a').epoch).toBe(0);
    expect([...net.pods.values()].map(({ store }) => store.readMeta('signature'))).toEqual([
      undefined,
      undefined,
    ]);
    net.start('c', { founding: CONFIG });
    net.run(1000);
    expect(ready(net)).toEqual(['a true', 'b true', 'c true']);
  });

  it('founders agree on one topology despite lost frames and restarts', () => {
    for (let seed = 0; seed < 20; seed++) {
      const net = new Net();
      const stores = new Map(NAMES.map((name) => [name, new MemoryStore(diskOf(name))]));
      let n = seed;
      net.loses = () => (n = (n * 1103515245 + 12345) % 2 ** 31) % 10 < 6;
      const start = (name: string) =>
        net.start(name, { founding: CONFIG, store: stores.get(name) ?? new MemoryStore() });
      for (const name of NAMES) start(name);
      for (let i = 0; i < 6; i++) {
        net.run(150);
        start(NAMES[(seed + i) % 3] ?? 'a');
      }
      net.loses = () => false;
      net.run(5000);
      expect(ready(net).map((line) => line.slice(2))).toEqual(['true', 'true', 'true']);
      expect(new Set([...net.pods.values()].map(({ topology }) => topology)).size).toBe(1);
    }
  });

  // @rule 12
  it('founders with different member lists found nothing, and log the mismatch', () => {
    const net = new Net();
    net.start('a', { founding: CONFIG });
    net.start('b', { founding: CONFIG });
    net.start('c', { founding: configOf('a', 'b', 'c', 'd') });
    net.run(5000);
    for (const name of NAMES) expect(net.pod(name).epoch).toBe(0);
    expect(reasons(net, 'a')).toEqual(['warn: c: other configuration']);
    expect(reasons(net, 'c').toSorted()).toEqual([
      'warn: a: other configuration',
      'warn: b: other configuration',
    ]);
  });

  it.each([
    ['vnodes', { ...CONFIG, vnodes: 32 }],
    ['replicas', { ...CONFIG, replicas: 2 }],
    ['a zone', { ...CONFIG, members: CONFIG.members.map((each) => ({ ...each, zone: `z-${each.name}` })) }],
    ['a weight', { ...CONFIG, members: CONFIG.members.map((each) => ({ ...each, weight: 2 })) }],
  ])('founders found nothing if one has a different setting: %s', (_, founding) => {
    const net = new Net();
    for (const name of NAMES) net.start(name, { founding: name === 'b' ? founding : CONFIG });
    net.run(5000);
    expect(epochs(net)).toEqual(['a 0', 'b 0', 'c 0']);
    expect(reasons(net, 'a')).toEqual(['warn: b: other configuration']);
  });
});

describe('founding by a single initial member', () => {
  const alone = configOf('a');

  it('a lone founder founds its cluster after a second without a response', () => {
    const net = new Net();
    net.start('a', { founding: alone });
    net.run(500);
    expect(epochs(net)).toEqual(['a 0']);
    net.run(700);
    expect(epochs(net)).toEqual(['a 1']);
    expect(ready(net)).toEqual(['a true']);
    expect(documentOf(net.pod('a'))).toEqual(foundTopology(DIGEST_KEY, alone, [diskOf('a')]));
  });

  it('a lone founder adopts the topology of an existing cluster instead of founding one', () => {
    const net = new Net();
    net.start('b', { store: storeWith('b', topologyOf(['a', 'b'], 4)) });
    net.run(3000);
    net.start('a', { founding: alone, store: new MemoryStore(OTHER_DISK) });
    expect(net.messages('topologyRequest', 'a')).toEqual([]);
    net.run(3000);
    expect(net.messages('topologyRequest', 'a').length).toBeGreaterThan(0);
    expect(documentOf(net.pod('a'))).toEqual(documentOf(net.pod('b')));
  });
});

describe('signing the roster', () => {
  it('a founder signs the roster once, when all members are present, and keeps the signature across restarts', () => {
    const net = new Net();
    const store = new MemoryStore(diskOf('a'));
    net.start('a', { founding: CONFIG, store });
    net.run(1000);
    expect(store.readMeta('signature')).toBeUndefined();
    expect(net.sent.some(({ message }) => isSigned(message))).toBe(false);
    for (const name of ['b', 'c']) net.fromPeer(net.pod('a'), { name, ...NO_RING }, foundingRequest(name));
    const signature = store.readMeta('signature');
    expect(signature).toBeDefined();
    const presences = [0, 1, 2].map(() => {
      net.sent.length = 0;
      net.run(300);
      const presence = net.messages('foundingRequest', 'a').at(-1)?.presence;
      // After a restart no other founder responds, and the signature stays the same.
      net.start('a', { founding: CONFIG, store });
      return presence;
    });
    expect(presences[0]).toEqual(presenceOf('a', { roster: DISKS }));
    expect(presences).toEqual([presences[0], presences[0], presences[0]]);
    expect(store.readMeta('signature')).toEqual(signature);
  });

  // @rule 12
  it('a founder stores its signature before announcing it', () => {
    const store = new MemoryStore(diskOf('a'));
    const net = new Net();
    const a = net.start('a', { founding: CONFIG, store });
    net.fromPeer(a, { name: 'b', ...NO_RING }, foundingResponse('b'));
    net.sent.length = 0;
    expect(net.fromPeer(a, { name: 'c', ...NO_RING }, foundingRequest('c'))).toEqual([
      { kind: 'foundingResponse', presence: presenceOf('a', { roster: DISKS }) },
    ]);
    expect(store.readMeta('signature')).toBeDefined();
  });

  // @rule 12
  it('a store that has signed refuses to found with another member list, and raises an alarm', () => {
    const net = new Net();
    const store = new MemoryStore(diskOf('a'));
    const a = net.start('a', { founding: CONFIG, store });
    for (const name of ['b', 'c']) net.fromPeer(a, { name, ...NO_RING }, foundingRequest(name));
    const again = net.start('a', { founding: configOf('a', 'b'), store });
    net.run(1000);
    expect(net.events('a')).toContain('founding_refused');
    expect(net.logs.find(({ event }) => event === 'founding_refused')?.level).toBe('alarm');
    net.sent.length = 0;
    expect(
      net.fromPeer(again, { name: 'b', ...NO_RING }, foundingRequest('b', { config: configOf('a', 'b') })),
    ).toEqual([]);
    net.run(1000);
    expect(net.messages('foundingRequest')).toEqual([]);
    // The list may change as long as the store has not signed.
    const [b, other] = [new MemoryStore(diskOf('b')), configOf('b')];
    net.start('b', { founding: CONFIG, store: b });
    net.run(500);
    net.start('b', { founding: other, store: b });
    net.run(1500);
    expect(net.pod('b').epoch).toBe(1);
  });

  it('a node that is not in its own list of initial members does not found, and keeps requesting a topology', () => {
    const net = new Net();
    net.start('z', { founding: CONFIG });
    expect(net.events('z')).toEqual(['founding_refused']);
    net.run(500);
    expect(net.messages('foundingRequest')).toEqual([]);
    expect(net.messages('topologyRequest').length).toBeGreaterThan(1);
  });

  // @rule 12
  it('founding needs the signatures of all members, for the same roster and from the same disks', () => {
    const net = new Net();
    const a = net.start('a', { founding: CONFIG });
    const announce = (name: string, options: PresenceOptions) =>
      net.fromPeer(a, { name, ...NO_RING }, foundingResponse(name, options));
    for (const name of ['b', 'c']) announce(name, {});
    announce('b', { roster: DISKS });
    announce('c', {});
    announce('c', { disk: OTHER_DISK, roster: DISKS });
    announce('c', { roster: [diskOf('a'), diskOf('b'), OTHER_DISK] });
    expect(a.epoch).toBe(0);
    expect(reasons(net, 'a')).toEqual(['warn: c: other disk', 'warn: c: other roster']);
    announce('c', { roster: DISKS });
    expect(a.epoch).toBe(1);
    expect(documentOf(a)).toEqual(foundTopology(DIGEST_KEY, CONFIG, DISKS));
  });

  // B signed a roster with C's previous disk. A cannot compare that with its own roster until it has signed
  // too.
  it('a founder counts the signatures of others only once it has signed and can compare them', () => {
    const net = new Net();
    const a = net.start('a', { founding: CONFIG });
    const announce = (name: string, options: PresenceOptions) =>
      net.fromPeer(a, { name, ...NO_RING }, foundingResponse(name, options));
    announce('b', { roster: DISKS });
    const roster = [diskOf('a'), diskOf('b'), OTHER_DISK];
    announce('c', { disk: OTHER_DISK });
    announce('c', { disk: OTHER_DISK, roster });
    expect(a.epoch).toBe(0);
    announce('b', { roster: DISKS });
    expect(a.epoch).toBe(0);
    expect(reasons(net, 'a')).toEqual(['warn: b: other roster']);
  });

  it('a founder ignores an announcement with a forged MAC or in the name of another node', () => {
    const net = new Net();
    const a = net.start('a', { founding: CONFIG });
    const forger = sipKey(new Uint8Array(16));
    const good = presenceOf('b', { roster: DISKS });
    const announce = (name: string, presence: typeof good) =>
      net.fromPeer(a, { name, ...NO_RING }, { kind: 'foundingRequest', presence });
    for (const name of ['b', 'c']) announce(name, presenceOf(name));
    const signature = a.store.readMeta('signature');
    const forged = [
      presenceOf('b', { roster: DISKS, key: forger }),
      { ...presenceOf('b'), roster: good.roster },
      { ...presenceOf('b', { disk: OTHER_DISK, roster: DISKS }), disk: good.disk },
      { ...good, seal: UNSIGNED },
      presenceOf('c', { roster: DISKS }),
    ];
    net.logs.length = 0;
    // A forged announcement gets no response either.
    for (const presence of forged) expect(announce('b', presence)).toEqual([]);
    expect(reasons(net, 'a')).toEqual(['warn: b: forged']);
    expect(net.events('a')).toHaveLength(forged.length);
    announce('c', presenceOf('c', { roster: DISKS }));
    expect(a.epoch).toBe(0);
    expect(a.store.readMeta('signature')).toEqual(signature);
    announce('b', good);
    expect(a.epoch).toBe(1);
  });

  it('a disk id from a forged announcement never enters a roster', () => {
    const net = new Net();
    const a = net.start('a', { founding: CONFIG });
    const forger = sipKey(new Uint8Array(16));
    for (const name of ['b', 'c'])
      net.fromPeer(a, { name, ...NO_RING }, foundingRequest(name, { key: forger, disk: OTHER_DISK }));
    expect(a.store.readMeta('signature')).toBeUndefined();
  });
});

/** Delivers all founding messages sent so far again, to every node but their sender. */
function replay(net: Net, times = 1, which: (message: Message) => boolean = isFounding): void {
  const old = net.sent.filter(({ message }) => isFounding(message) && which(message));
  for (let i = 0; i < times; i++) {
    for (const { from, message } of old) {
      for (const to of net.pods.values())
        if (to.name !== from) net.fromPeer(to, { name: from, ...NO_RING }, message);
    }
    net.run(1);
  }
}

describe('a second cluster is never founded beside the first', () => {
  it('two founders cannot found again with a replaced disk while the member that has founded is partitioned', () => {
    const net = new Net();
    // Only A receives the others' signatures, and A is partitioned as soon as it has founded.
    net.loses = (from, to, message) =>
      (isSigned(message) && to !== 'a') || ((from === 'a' || to === 'a') && net.pods.get('a')?.epoch === 1);
    for (const name of NAMES) net.start(name, { founding: CONFIG });
    net.run(2000);
    expect(epochs(net)).toEqual(['a 1', 'b 0', 'c 0']);
    const first = documentOf(net.pod('a'));

    net.loses = (from, to) => from === 'a' || to === 'a';
    const b = net.start('b', { founding: CONFIG, store: new MemoryStore(OTHER_DISK) });
    net.run(60_000);
    expect(b.epoch).toBe(0);
    expect(net.pod('c').epoch).toBe(0);
    expect(reasons(net, 'c')).toEqual(['warn: b: other disk']);
    // Replaying all the unsigned announcements does not help either.
    replay(net, 3, (message) => !isSigned(message));
    net.run(10_000);
    expect(b.epoch).toBe(0);
    expect(net.pod('c').epoch).toBe(0);
    // With the signatures of A and of B's first disk, C has what A had: it founds the same cluster, and B
    // adopts it.
    replay(net, 3);
    net.run(10_000);
    expect(documentOf(b)).toEqual(first);
    expect(documentOf(net.pod('c'))).toEqual(first);

    // A is back. There is one cluster, and B's new disk is not a member until it has replaced the old one.
    net.loses = (_, __, message) => message.kind === 'replace';
    net.run(5000);
    expect(epochs(net)).toEqual(['a 1', 'b 1', 'c 1']);
    for (const pod of net.pods.values()) expect(documentOf(pod)).toEqual(first);
    expect(ready(net)).toEqual(['a true', 'b false', 'c true']);
    expect(net.events('b')).toContain('disk_not_in_topology');
  });

  it('two nodes wiped while the third is down never found, even if its old messages are replayed', () => {
    const net = new Net();
    for (const name of NAMES) net.start(name, { founding: CONFIG });
    net.run(3000);
    const first = documentOf(net.pod('c'));
    const third = net.pod('c').store;
    net.crash('c');
    for (const name of ['a', 'b']) {
      net.start(name, { founding: CONFIG, store: new MemoryStore(diskOf(`new-${name}`)) });
    }
    net.run(60_000);
    replay(net, 2);
    net.run(10_000);
    expect(epochs(net)).toEqual(['a 0', 'b 0']);
    net.start('c', { founding: CONFIG, store: third });
    net.run(5000);
    expect(ready(net)).toEqual(['a false', 'b false', 'c true']);
    for (const pod of net.pods.values()) expect(documentOf(pod)).toEqual(first);
  });

  it('replayed announcements of any age never found a second cluster', () => {
    const net = new Net();
    const stores = NAMES.map((name) => new MemoryStore(diskOf(name)));
    // Collect announcements from three boots, from before the first signature to after the last.
    for (let boot = 0; boot < 3; boot++) {
      NAMES.forEach((name, i) => {
        net.start(name, { founding: CONFIG, store: stores[i] ?? new MemoryStore() });
        net.run(130);
      });
    }
    net.run(3000);
    expect(ready(net)).toEqual(['a true', 'b true', 'c true']);
    expect(net.sent.filter(({ message }) => isSigned(message)).length).toBeGreaterThan(3);
    expect(
      net.sent.filter(({ message }) => isFounding(message) && !isSigned(message)).length,
    ).toBeGreaterThan(3);
    const survivors: Pod[] = [];
    for (const wiped of [['a'], ['b', 'c'], ['a', 'b', 'c']]) {
      const other = new Net();
      for (const name of wiped) {
        survivors.push(
          other.start(name, { founding: CONFIG, store: new MemoryStore(diskOf(`new-${name}`)) }),
        );
      }
      // The new nodes cannot reach each other, so they know the others only from old messages.
      other.loses = () => true;
      other.sent.push(...net.sent);
      for (let i = 0; i < 3; i++) {
        replay(other);
        other.run(1000);
      }
      expect(epochs(other)).toEqual(wiped.map((name) => `${name} 0`));
    }
    expect(survivors.filter(({ store }) => store.readMeta('signature') !== undefined).length).toBeGreaterThan(
      0,
    );
  });
});

describe('a disk that changes during founding', () => {
  it('a disk that changes before any founder has signed is accepted', () => {
    const net = new Net();
    net.start('a', { founding: CONFIG });
    net.start('b', { founding: CONFIG });
    net.run(1000);
    net.start('b', { founding: CONFIG, store: new MemoryStore(OTHER_DISK) });
    net.run(1000);
    net.start('c', { founding: CONFIG });
    net.run(3000);
    expect(ready(net).toSorted()).toEqual(['a true', 'b true', 'c true']);
    expect(documentOf(net.pod('a'))).toEqual(
      foundTopology(DIGEST_KEY, CONFIG, [diskOf('a'), OTHER_DISK, diskOf('c')]),
    );
    expect(net.logs.filter(({ level }) => level === 'warn' || level === 'alarm')).toEqual([]);
  });

  it('a disk that changes after a founder has signed stalls the founding, with a warning that names the reason', () => {
    const net = new Net();
    // A and C have all announcements and sign. B loses its disk before it can sign.
    net.loses = (_, to) => to === 'b';
    for (const name of NAMES) net.start(name, { founding: CONFIG });
    net.run(1000);
    const signed = NAMES.map((name) => net.pod(name).store.readMeta('signature') !== undefined);
    expect(signed).toEqual([true, false, true]);
    net.loses = () => false;
    net.start('b', { founding: CONFIG, store: new MemoryStore(OTHER_DISK) });
    net.run(60_000);
    expect(epochs(net)).toEqual(['a 0', 'b 0', 'c 0']);
    expect(reasons(net, 'a')).toEqual(['warn: b: other disk']);
    expect(reasons(net, 'c')).toEqual(['warn: b: other disk']);
    expect(reasons(net, 'b').toSorted()).toEqual(['warn: a: other roster', 'warn: c: other roster']);
    expect(net.logs.filter(({ level }) => level === 'alarm')).toEqual([]);
    // The remedy: the nodes that signed start with empty disks too.
    for (const name of ['a', 'c']) {
      net.start(name, { founding: CONFIG, store: new MemoryStore(diskOf(`new-${name}`)) });
    }
    net.start('b', { founding: CONFIG, store: new MemoryStore(diskOf('new-b')) });
    net.run(5000);
    expect(ready(net).toSorted()).toEqual(['a true', 'b true', 'c true']);
  });
});

/** Expects at most one topology, unless every disk of the first cluster was lost. */
function expectOneCluster(world: FoundingWorld, wiped: ReadonlySet<string>): void {
  const documents = [...world.documents.values()];
  if (wiped.size < NAMES.length) expect(documents.length).toBeLessThanOrEqual(1);
  const disks = documents.flatMap(({ members }) => members.map(({ disk }) => disk));
  expect(new Set(disks).size).toBe(disks.length);
  for (const signed of world.signatures.values()) expect(signed.size).toBe(1);
}

const pod = fc.constantFrom(...NAMES);
const index = fc.nat({ max: 10_000 });
const step = fc.oneof(
  { weight: 8, arbitrary: fc.record({ kind: fc.constant('pump'), count: fc.integer({ min: 1, max: 8 }) }) },
  { weight: 6, arbitrary: fc.record({ kind: fc.constant('reorder'), index }) },
  { weight: 5, arbitrary: fc.record({ kind: fc.constant('replay'), index }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('lose'), index }) },
  { weight: 5, arbitrary: fc.record({ kind: fc.constant('call'), pod }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('restart'), pod }) },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('crash'),
      pod,
      at: fc.constantFrom<Crash>('beforeCommit', 'afterCommit'),
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('wipe'), pod }) },
);
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

/** Runs a schedule on three freshly started nodes. Returns the names whose disks were lost. */
function run(world: FoundingWorld, steps: readonly Step[]): ReadonlySet<string> {
  const wiped = new Set<string>();
  world.startAll();
  for (const each of steps) {
    if (each.kind === 'pump') for (let i = 0; i < each.count; i++) world.deliverNext();
    else if (each.kind === 'call') world.poll(each.pod);
    else if (each.kind === 'restart') world.start(each.pod);
    else if (each.kind === 'wipe') {
      wiped.add(each.pod);
      world.wipe(each.pod);
    } else if (each.kind === 'crash') {
      world.crashPoint = (name) => {
        if (name !== each.pod) return undefined;
        world.crashPoint = () => undefined;
        return each.at;
      };
    } else if (each.kind === 'replay') {
      const old = world.frames[each.index % Math.max(1, world.frames.length)];
      if (old !== undefined) world.deliver(old);
    } else {
      const taken = world.take(each.index);
      if (taken !== undefined && each.kind === 'reorder') world.deliver(taken);
    }
  }
  world.crashPoint = () => undefined;
  return wiped;
}

describe('founding under reordering, duplication, loss and crashes', () => {
  const schedules = fc.array(step, { maxLength: 60, size: 'max' });

  it('founders adopt at most one topology, whichever disk is lost at whichever moment', async () => {
    const seen = { founded: 0, wipedAfter: 0, stalled: 0, allWiped: 0 };
    await fc.assert(
      fc.property(schedules, fc.boolean(), (steps, settles) => {
        const world = new FoundingWorld();
        const wiped = run(world, steps);
        expectOneCluster(world, wiped);
        if (world.documents.size > 0) seen.founded++;
        if (world.documents.size > 0 && wiped.size > 0) seen.wipedAfter++;
        if (settles) world.settle();
        expectOneCluster(world, wiped);
        if (settles && world.documents.size === 0) seen.stalled++;
        if (wiped.size === NAMES.length) seen.allWiped++;
      }),
      { numRuns: 3000 },
    );
    expect(seen.founded).toBeGreaterThan(500);
    expect(seen.wipedAfter).toBeGreaterThan(200);
    expect(seen.stalled).toBeGreaterThan(50);
    expect(seen.allWiped).toBeGreaterThan(50);
  });

  it('all founders eventually adopt the same topology if no disk is lost', async () => {
    const harmless = schedules.map((steps) => steps.filter(({ kind }) => kind !== 'wipe'));
    await fc.assert(
      fc.property(harmless, (steps) => {
        const world = new FoundingWorld();
        expectOneCluster(world, run(world, steps));
        world.settle();
        expect(world.epochs()).toEqual([1, 1, 1]);
        expect(world.documents.size).toBe(1);
        expect(world.logs.filter(({ level }) => level === 'warn' || level === 'alarm')).toEqual([]);
      }),
      { numRuns: 1000 },
    );
  });

  /** Runs a founding in order and without loss, calling `happens` before each event. */
  const orderly = (happens: (world: FoundingWorld) => void): FoundingWorld => {
    const world = new FoundingWorld();
    let isBusy = false;
    world.crashPoint = () => {
      if (!isBusy) {
        isBusy = true;
        happens(world);
        isBusy = false;
      }
      return undefined;
    };
    world.startAll();
    world.settle();
    return world;
  };
  const length = orderly(() => undefined).handled;

  it('founding completes if any founder crashes before or after any commit', () => {
    for (let at = 0; at < length; at++) {
      for (const crash of ['beforeCommit', 'afterCommit'] as const) {
        const world = new FoundingWorld();
        let crashed = false;
        world.crashPoint = () => {
          if (crashed || world.handled !== at) return undefined;
          crashed = true;
          return crash;
        };
        world.startAll();
        world.settle();
        expect(crashed).toBe(true);
        world.settle();
        expect(world.epochs()).toEqual([1, 1, 1]);
        expect(world.documents.size).toBe(1);
      }
    }
  });

  it('if one founder is wiped at any point and all messages are replayed, founding happens once or logs why not', () => {
    let stalled = 0;
    for (let at = 0; at < length; at++) {
      for (const name of NAMES) {
        const world = orderly((running) => {
          if (running.handled === at) running.wipe(name);
        });
        for (const old of world.frames.slice()) world.deliver(old);
        world.settle();
        expectOneCluster(world, new Set([name]));
        if (world.documents.size > 0) {
          expect(world.epochs()).toEqual([1, 1, 1]);
          continue;
        }
        stalled++;
        const mismatches = NAMES.flatMap((by) => world.mismatches(by));
        expect(mismatches.some((reason) => reason === `${name}: other disk`)).toBe(true);
      }
    }
    expect(stalled).toBeGreaterThan(5);
  });

  it('no second cluster is founded if two founders are wiped at any two points', () => {
    const pairs = NAMES.flatMap((first) =>
      NAMES.flatMap((second) => (first === second ? [] : [[first, second]])),
    );
    for (let one = 0; one < length; one += 2) {
      for (let other = one; other < length; other += 3) {
        for (const [first = '', second = ''] of pairs) {
          const world = orderly((running) => {
            if (running.handled === one) running.wipe(first);
            if (running.handled >= other && running.handled < other + 3) running.wipe(second);
          });
          expectOneCluster(world, new Set([first, second]));
        }
      }
    }
  });
});

const topologyResponse = (epoch: number) =>
  ({ kind: 'topologyResponse', document: encodeTopology(topologyOf(NAMES, epoch)) }) as const;

describe('a founder beside an existing cluster', () => {
  const topology = topologyOf(NAMES, 7);

  // Two nodes lose their disks while the third is down, and the third comes back. They must not have founded
  // a second cluster.
  it('an empty founder adopts an existing topology, signs nothing, and is not a member with its new disk', () => {
    const net = new Net();
    net.start('c', { store: storeWith('c', topology) });
    const a = net.start('a', { founding: CONFIG, store: new MemoryStore(OTHER_DISK) });
    net.run(3000);
    expect(a.epoch).toBe(7);
    expect(a.node.readiness).toMatchObject({ ready: false, checks: { topology: true, member: false } });
    expect(net.logs.filter(({ by, level }) => by === 'a' && level === 'alarm')).toEqual([]);
    expect(a.node.hasUnknownDisk).toBe(true);
    expect(net.messages('foundingResponse', 'c')).toEqual([]);
    expect(a.store.readMeta('signature')).toBeUndefined();
  });

  // @rule 12
  it('a node with a topology answers any founding request with that topology, even an unauthenticated one', () => {
    const net = new Net();
    const c = net.start('c', { store: storeWith('c', topology) });
    const document = { kind: 'topologyResponse', document: encodeTopology(topology) };
    const stranger = foundingRequest('a', { key: sipKey(new Uint8Array(16)) });
    expect(net.fromPeer(c, { name: 'a', ...NO_RING }, foundingRequest('a'))).toEqual([document]);
    expect(net.fromPeer(c, { name: 'a', ...NO_RING }, stranger)).toEqual([document]);
    expect(net.fromPeer(c, { name: 'a', ...NO_RING }, foundingResponse('a'))).toEqual([]);
  });

  // @rule 12
  it('an empty node takes its first topology only from a member, not from a coordinator or a non-member', () => {
    const net = new Net();
    const a = net.start('a', { founding: CONFIG });
    const from = { epoch: topology.epoch, topology: ring(topology).digest, toBoot: a.boot };
    const document: Message = { kind: 'topologyResponse', document: encodeTopology(topology) };
    // A coordinator is not trusted even if it has a member's name.
    net.fromCoordinator(a, document, { ...from, name: 'b' });
    net.fromPeer(a, { name: 'z', ...from }, document);
    expect(a.epoch).toBe(0);
    net.fromPeer(a, { name: 'b', ...from }, document);
    expect(a.epoch).toBe(topology.epoch);
  });

  it('a node that is not in the topology it adopts logs not_a_member', () => {
    const net = new Net();
    net.start('c', { store: storeWith('c', topology) });
    net.start('z');
    net.run(1000);
    expect(net.events('z')).toContain('not_a_member');
    expect(net.pod('z').node.readiness.ready).toBe(false);
  });

  // @rule 12
  it('a store that has held a topology never signs a roster, whatever the configuration', () => {
    const net = new Net();
    const store = storeWith('a', topologyOf(NAMES));
    const a = net.start('a', { store, founding: CONFIG });
    net.run(3000);
    for (const name of ['b', 'c']) {
      expect(net.fromPeer(a, { name, ...NO_RING }, foundingRequest(name))).toMatchObject([
        { kind: 'topologyResponse' },
      ]);
    }
    expect(store.readMeta('signature')).toBeUndefined();
    expect(net.messages('foundingRequest')).toEqual([]);
    // Not even as a lone founder.
    const other = storeWith('a', topologyOf(['a', 'b']));
    net.start('a', { store: other, founding: configOf('a') });
    net.run(3000);
    expect(other.readMeta('signature')).toBeUndefined();
  });

  // @rule 12
  it('a founder that has signed a roster still adopts an existing topology, and keeps it', () => {
    const net = new Net();
    const a = net.start('a', { founding: CONFIG });
    for (const name of ['b', 'c']) net.fromPeer(a, { name, ...NO_RING }, foundingRequest(name));
    expect(a.store.readMeta('signature')).toBeDefined();
    net.fromPeer(a, { name: 'c', ...NO_RING, toBoot: a.boot }, topologyResponse(7));
    expect(a.epoch).toBe(7);
    for (const name of ['b', 'c'])
      net.fromPeer(a, { name, ...NO_RING }, foundingResponse(name, { roster: DISKS }));
    expect(a.epoch).toBe(7);
    expect(documentOf(a)).toEqual(topologyOf(NAMES, 7));
  });

  it('a node keeps the highest epoch it has received, also across a restart', () => {
    const net = new Net();
    const store = new MemoryStore(diskOf('a'));
    const a = net.start('a', { store });
    for (const epoch of [7, 6, 9, 8])
      net.fromPeer(a, { name: 'c', ...NO_RING, toBoot: a.boot }, topologyResponse(epoch));
    expect(a.epoch).toBe(9);
    expect(net.start('a', { store }).epoch).toBe(9);
  });

  it('a node ignores a topology addressed to an earlier boot, which may be of a cluster that no longer exists', () => {
    const net = new Net();
    const a = net.start('a');
    for (const toBoot of [undefined, 'earlierboot']) {
      net.fromPeer(a, { name: 'c', ...NO_RING, toBoot }, topologyResponse(7));
    }
    expect(a.epoch).toBe(0);
    expect(a.store.readMeta('topology')).toBeUndefined();
  });

  it('a node ignores a topology of another cluster, and a malformed one', () => {
    const net = new Net();
    const a = net.start('a');
    const good = encodeTopology({ ...topology, cluster: 'other' });
    const from = { name: 'c', ...NO_RING, toBoot: a.boot };
    net.fromPeer(a, from, { kind: 'topologyResponse', document: good });
    net.fromPeer(a, from, { kind: 'topologyResponse', document: encodeTopology(topology).subarray(1) });
    net.fromPeer(a, from, { kind: 'topologyResponse', document: new Uint8Array(0) });
    expect(a.epoch).toBe(0);
    expect(net.events('a')).toEqual(['bad_message', 'bad_message']);
  });
});
