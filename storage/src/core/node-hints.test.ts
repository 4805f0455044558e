import { coordinatorHeartbeat } from '@circlet/shared/protocol/last-release.ts';
import { makeActor } from '@circlet/shared/causality/dot.ts';
import { contextOf, emptyContext } from '@circlet/shared/causality/context.ts';
import { encodeState } from '@circlet/shared/causality/state-codec.ts';
import { Prng } from '@circlet/shared/prng.ts';
import type { Message, MessageOf } from '@circlet/shared/protocol/message.ts';
import { encodeTopology } from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import { locate } from './hints/hint-ledger.ts';
import { MemoryStore } from './store/memory-store.ts';
import { copyOf, writes } from '../../testing/one-key.ts';
import { damage, type Net, type Pod, readyNet, ring, storeWith } from '../../testing/pods.ts';
import { FIVE, KEY, lead, merge, OTHER, read, refusals, stored, elsewhere } from '../../testing/requests.ts';
import { diskOf, keyOf, keyOfOthers, keysOwnedBy, topologyOf } from '../../testing/ring.ts';
import { decodeRow } from './store/row.ts';

const HEARTBEAT: Message = { ...coordinatorHeartbeat(0), id: 1 };
const [FOR_A, FOR_B] = [0b001, 0b010];

/** Starts every node but A. */
function withoutA(options: { readonly hintKeysMax?: number; readonly hintBytesMax?: number } = {}): {
  readonly net: Net;
  readonly e: Pod;
} {
  const net = readyNet(FIVE, options, ['b', 'c', 'd', 'e']);
  return { net, e: net.pod('e') };
}

const startA = (net: Net): Pod => net.start('a', { store: storeWith('a', FIVE) });

function rowBytes(pod: Pod): Uint8Array {
  const found = pod.store.get('hints', locate(KEY));
  return found.kind === 'found' ? found.value : new Uint8Array(0);
}

function held(net: Net, by: Pod): readonly string[] {
  const [reply] = net.fromCoordinator(by, HEARTBEAT);
  return reply?.kind === 'heartbeatAck' ? reply.hintsHeld.map(({ target, keys }) => `${target} ${keys}`) : [];
}

describe('hinted handoff', () => {
  it('a fallback holds a hint until the owner is back, and deletes it once the owner has pulled and acknowledged it', () => {
    const { net, e } = withoutA();
    net.fromCoordinator(e, lead(net, copyOf(1), { hintSlots: FOR_A }));
    net.fromCoordinator(e, merge(net, elsewhere(2), { hintSlots: FOR_A }));
    net.fromCoordinator(e, lead(net, copyOf(3), { key: OTHER, hintSlots: FOR_A }));
    expect(held(net, e)).toEqual(['a 2']);
    net.run(20_000);
    expect(held(net, e)).toEqual(['a 2']);
    const a = startA(net);
    net.run(20_000);
    expect(writes(stored(a))).toEqual([1, 2]);
    expect(writes(stored(a, OTHER))).toEqual([3]);
    expect(held(net, e)).toEqual([]);
    expect(e.store.count('hints')).toBe(0);
    expect(net.logs.filter(({ level }) => level === 'alarm')).toEqual([]);
  });

  it('a hint survives a restart of the holder or the owner at any point of the handoff', () => {
    for (let at = 0; at < 24; at++) {
      const { net, e } = withoutA();
      for (const n of [1, 2])
        net.fromCoordinator(e, lead(net, copyOf(n), { hintSlots: FOR_A, key: n === 1 ? KEY : OTHER }));
      const store = startA(net).store;
      // The handoff happens within the first seconds, so restarts 100 ms apart hit each of its stages.
      net.run(100 * at);
      if (at % 2 === 0) net.start('e', { store: e.store });
      else net.start('a', { store });
      net.run(40_000);
      expect(writes(stored(net.pod('a')))).toEqual([1]);
      expect(writes(stored(net.pod('a'), OTHER))).toEqual([2]);
      expect(net.pod('e').store.count('hints')).toBe(0);
    }
  });

  it.each(['half of all frames are lost', 'all frames come twice', 'frames are both lost and duplicated'])(
    'hints are delivered when %s',
    (trouble) => {
      const { net, e } = withoutA();
      const keys = keysOwnedBy(ring(FIVE), ['a', 'b', 'c'], 40);
      for (const key of keys)
        net.fromCoordinator(
          e,
          lead(net, copyOf(5, { body: new Uint8Array(30_000) }), { key, hintSlots: FOR_A }),
        );
      expect(held(net, e)).toEqual(['a 40']);
      const prng = new Prng(3);
      if (trouble !== 'all frames come twice')
        net.loses = (_, __, { kind }) => kind !== 'swim' && prng.next() < 0.5;
      if (trouble !== 'half of all frames are lost') net.doubles = true;
      const a = startA(net);
      net.run(200_000);
      expect(held(net, e)).toEqual([]);
      expect(e.store.count('hints')).toBe(0);
      expect(a.store.count('rows')).toBe(40);
    },
  );

  it('a hint that takes several frames is delivered intact', () => {
    const { net, e } = withoutA();
    for (const n of [1, 2, 3, 4, 5]) {
      net.fromCoordinator(
        e,
        lead(net, copyOf(n, { body: new Uint8Array(400_000).fill(n) }), { hintSlots: FOR_A }),
      );
    }
    const state = encodeState(stored(e, KEY, 'hints'));
    const a = startA(net);
    net.run(20_000);
    expect(net.messages('hintPage', 'e').filter(({ more }) => more).length).toBeGreaterThan(0);
    expect(Buffer.compare(encodeState(stored(a)), state)).toBe(0);
    expect(held(net, e)).toEqual([]);
  });
});

// @rule 7
it('a holder that is counting tells nobody that it has no hints for them', () => {
  const net = readyNet(FIVE, { hintKeysMax: 1_000 }, ['c', 'd', 'e']);
  const keys = keysOwnedBy(ring(FIVE), ['a', 'b', 'c'], 600).toSorted(
    (x, y) => locate(x).prefix - locate(y).prefix,
  );
  for (const key of keys)
    net.fromCoordinator(
      net.pod('e'),
      lead(net, copyOf(1), { key, hintSlots: key === keys.at(-1) ? FOR_B : FOR_A }),
    );
  const e = net.start('e', { store: net.pod('e').store });
  expect(held(net, e)).toContain('b 1');
  expect(net.fromPeer(e, { name: 'b', ...headerLike(e) }, { kind: 'hintAck', entries: [] })).toEqual([]);
  const preview: Message = { kind: 'discardRequest', id: 9, target: 'b', previewId: undefined };
  expect(net.fromCoordinator(e, preview)).toMatchObject([{ status: 'outdated' }]);
  net.run(2_000);
  expect(held(net, e)).toEqual(['a 599', 'b 1']);
});

describe('the target of hints', () => {
  it('an owner forgets a holder that has stopped offering, and stops pulling from it', () => {
    const { net, a } = pulling();
    const replies = () => net.fromCoordinator(a, read(net));
    net.run(4_000);
    expect(replies()).toMatchObject([{ hintHolders: ['e'] }]);
    net.run(2_000);
    expect(replies()).toMatchObject([{ hintHolders: [] }]);
    const pulls = net.messages('hintPull', 'a').length;
    net.run(10_000);
    expect(net.messages('hintPull', 'a')).toHaveLength(pulls);
  });

  // @rule 7
  it('an owner names the hint holders in its read replies until it has pulled their hints (rule 7)', () => {
    const { net, e } = withoutA();
    net.fromCoordinator(e, lead(net, copyOf(1), { hintSlots: FOR_A }));
    net.loses = (_, __, message) => message.kind === 'hintPull';
    const a = startA(net);
    net.run(10_000);
    const hintHolders = () =>
      net
        .fromCoordinator(a, read(net))
        .flatMap((reply) => (reply.kind === 'readReply' ? reply.hintHolders : ['no reply']));
    expect(hintHolders()).toEqual(['e']);
    net.loses = () => false;
    net.run(10_000);
    expect(hintHolders()).toEqual([]);
  });

  // A's volume was not mounted, and an empty directory took its name. Hints delivered there would never reach
  // the real disk.
  it('a disk that the topology does not name pulls no hints', () => {
    const { net, e } = withoutA();
    net.fromCoordinator(e, lead(net, copyOf(1), { hintSlots: FOR_A }));
    net.loses = (_, __, message) => message.kind === 'replace';
    const stranger = net.start('a', { store: storeWith('a', FIVE, new MemoryStore('f'.repeat(32))) });
    net.run(30_000);
    expect(held(net, e)).toEqual(['a 1']);
    expect(stranger.store.count('rows')).toBe(0);
    const a = startA(net);
    net.run(30_000);
    expect(writes(stored(a))).toEqual([1]);
    expect(held(net, e)).toEqual([]);
  });

  it('an owner pulls no hints while its disk is full, and all of them afterwards', () => {
    const { net, e } = withoutA();
    net.fromCoordinator(e, lead(net, copyOf(1), { hintSlots: FOR_A }));
    const a = startA(net);
    Object.assign(a.store, { readOnly: true });
    net.run(20_000);
    expect(a.store.count('rows')).toBe(0);
    expect(held(net, e)).toEqual(['a 1']);
    Object.assign(a.store, { readOnly: false });
    net.run(10_000);
    expect(a.store.count('rows')).toBe(1);
    expect(held(net, e)).toEqual([]);
  });
});

/** Behaves like SQLite on a full disk: any write throws. */
class FullStore extends MemoryStore {
  override put(...args: Parameters<MemoryStore['put']>): void {
    this.refuse();
    super.put(...args);
  }

  override delete(...args: Parameters<MemoryStore['delete']>): void {
    this.refuse();
    super.delete(...args);
  }

  private refuse(): void {
    if (this.readOnly) throw new Error('database or disk is full');
  }
}

const index = (topology: typeof FIVE, name: string) =>
  topology.members.findIndex((member) => member.name === name);

describe('the holder of hints', () => {
  it('a holder at its key limit refuses a new key as busy, and still merges into a hint that it has (rule 6)', () => {
    const { net, e } = withoutA({ hintKeysMax: 1 });
    net.fromCoordinator(e, lead(net, copyOf(1), { hintSlots: FOR_A }));
    expect(refusals(net.fromCoordinator(e, lead(net, copyOf(2), { key: OTHER, hintSlots: FOR_A })))).toEqual([
      'busy',
    ]);
    expect(
      refusals(net.fromCoordinator(e, merge(net, elsewhere(2), { key: OTHER, hintSlots: FOR_A }))),
    ).toEqual(['busy']);
    expect(net.fromCoordinator(e, lead(net, copyOf(3), { hintSlots: FOR_B }))).toMatchObject([
      { outcome: 'minted', siblingLeft: { id: expect.any(Number) } },
    ]);
    expect(net.fromCoordinator(e, merge(net, elsewhere(4), { hintSlots: FOR_A }))).toMatchObject([
      { kind: 'mergeReply', siblingLeft: { id: expect.any(Number) } },
    ]);
    expect(writes(stored(e, KEY, 'hints'))).toEqual([1, 3, 4]);
    // The limit does not apply to keys that the node owns.
    const [own = KEY] = keysOwnedBy(ring(FIVE), ['e'], 1);
    expect(net.fromCoordinator(e, lead(net, copyOf(5), { key: own }))).toMatchObject([{ outcome: 'minted' }]);
    startA(net);
    net.run(20_000);
    // A and B have acknowledged the hint by now, so there is room for another.
    expect(e.store.count('hints')).toBe(0);
    expect(net.fromCoordinator(e, lead(net, copyOf(2), { key: OTHER, hintSlots: FOR_A }))).toMatchObject([
      { outcome: 'minted' },
    ]);
  });

  // @rule 6
  it('a holder at its byte limit refuses a write as busy according to how much it adds (rule 6)', () => {
    const { net, e } = withoutA({ hintBytesMax: 10_000 });
    const put = (n: number, bytes: number, key = KEY, context = emptyContext) => {
      const copy = copyOf(n, { body: new Uint8Array(bytes) });
      return net.fromCoordinator(e, lead(net, copy, { key, context, hintSlots: FOR_A }));
    };
    expect(refusals(put(1, 10_000))).toEqual(['busy']);
    expect(put(1, 6_000)).toMatchObject([{ outcome: 'minted' }]);
    expect(refusals(put(2, 6_000, OTHER))).toEqual(['busy']);
    // This write replaces the first, so it adds only a little.
    const seen = contextOf(stored(e, KEY, 'hints'), new Set());
    expect(put(3, 9_000, KEY, seen)).toMatchObject([{ outcome: 'minted' }]);
    const many = elsewhere(...Array.from({ length: 100 }, (_, i) => 10 + i));
    expect(refusals(net.fromCoordinator(e, merge(net, many, { hintSlots: FOR_A })))).toEqual(['busy']);
    expect(writes(stored(e, KEY, 'hints'))).toEqual([3]);
    // After a restart with a smaller limit, the held hint stays and may shrink.
    const next = net.start('e', { store: e.store, hintBytesMax: 100 });
    net.run(3_000);
    expect(held(net, next)).toEqual(['a 1']);
    const again = contextOf(stored(next, KEY, 'hints'), new Set());
    const smaller = lead(net, copyOf(5), { context: again, hintSlots: FOR_A });
    expect(net.fromCoordinator(next, smaller)).toMatchObject([{ outcome: 'minted' }]);
    startA(net);
    net.run(20_000);
    expect(writes(stored(net.pod('a')))).toEqual([5]);
    expect(held(net, next)).toEqual([]);
  });

  it('a holder reports its hints and the last delivery error in heartbeat acks', () => {
    const { net, e } = withoutA();
    net.fromCoordinator(e, lead(net, copyOf(1, { body: new Uint8Array(5_000) }), { hintSlots: FOR_A }));
    const hintsHeld = () => {
      const [reply] = net.fromCoordinator(e, HEARTBEAT);
      return reply?.kind === 'heartbeatAck' ? reply.hintsHeld : [];
    };
    net.run(10_000);
    expect(hintsHeld()).toMatchObject([
      { target: 'a', keys: 1, oldestAgeMs: 10_000, lastFailure: { why: 'away' } },
    ]);
    expect(hintsHeld()[0]?.bytes).toBeGreaterThan(5_000);
    expect(hintsHeld()[0]?.lastFailure?.agoMs).toBeLessThanOrEqual(1_000);
    const store = new FullStore(diskOf('a'));
    net.start('a', { store: storeWith('a', FIVE, store) });
    store.readOnly = true;
    net.run(5_000);
    expect(hintsHeld()).toMatchObject([{ lastFailure: { why: 'full' } }]);
    store.readOnly = false;
    net.loses = (_, __, { kind }) => kind === 'hintPull';
    net.run(10_000);
    expect(hintsHeld()).toMatchObject([{ lastFailure: { why: 'silent' } }]);
    Object.assign(e.store, { readOnly: true });
    net.run(2_000);
    expect(hintsHeld()).toMatchObject([{ lastFailure: { why: 'holder_full' } }]);
    Object.assign(e.store, { readOnly: false });
    net.loses = () => false;
    net.run(10_000);
    expect(hintsHeld()).toEqual([]);
  });

  // An ack makes the holder write, and a failed write would interrupt the reads that it still serves (rule
  // 20).
  it('a holder with a full disk offers no hints and ignores acks, and resumes when there is room', () => {
    const net = readyNet(FIVE, {}, ['b', 'c', 'd']);
    const store = new FullStore(diskOf('e'));
    const e = net.start('e', { store: storeWith('e', FIVE, store) });
    net.run(3_000);
    net.fromCoordinator(e, lead(net, copyOf(1), { hintSlots: FOR_A }));
    net.fromCoordinator(e, lead(net, copyOf(1), { key: OTHER, hintSlots: FOR_A }));
    // The disk fills up between the page and its ack.
    net.loses = (_, to, message) => to === 'e' && message.kind === 'hintAck';
    const a = startA(net);
    net.run(10_000);
    expect(writes(stored(a))).toEqual([1]);
    expect(held(net, e)).toEqual(['a 2']);
    store.readOnly = true;
    net.loses = () => false;
    net.sent.length = 0;
    net.run(10_000);
    const { digest } = decodeRow(rowBytes(e));
    net.fromPeer(
      e,
      { name: 'a', epoch: e.epoch, topology: e.topology },
      { kind: 'hintAck', entries: [{ key: KEY, digest }] },
    );
    expect(net.messages('hintOffer', 'e')).toEqual([]);
    expect(held(net, e)).toEqual(['a 2']);
    expect(net.fromCoordinator(e, read(net))).toMatchObject([{ kind: 'readReply', role: 'holder' }]);
    store.readOnly = false;
    net.run(10_000);
    expect(held(net, e)).toEqual([]);
    expect(e.store.count('hints')).toBe(0);
  });

  it('a duplicate attempt adds its target slot to a hint that already holds the write', () => {
    const { net, e } = withoutA();
    const copy = copyOf(1);
    net.fromCoordinator(e, lead(net, copy, { hintSlots: FOR_A }));
    expect(net.fromCoordinator(e, lead(net, copy, { hintSlots: FOR_B }))).toMatchObject([
      { outcome: 'held' },
    ]);
    expect(held(net, e)).toEqual(['a 1', 'b 1']);
  });

  // @rule 6
  it('a hint is delivered to the next owner of its slot after a topology change (rule 6)', () => {
    const { net, e } = withoutA();
    net.fromCoordinator(e, lead(net, copyOf(1), { hintSlots: FOR_A }));
    const owners = FIVE.owners.map((slots) => slots.map((i) => (i === index(FIVE, 'a') ? 5 : i)));
    const x = { name: 'x', disk: diskOf('x'), zone: 'z', weight: 1, state: 'active' as const };
    const next = { ...FIVE, epoch: 2, members: [...FIVE.members, x], owners };
    for (const each of net.pods.values())
      net.fromPeer(
        each,
        { name: 'x', toBoot: each.boot },
        { kind: 'topologyResponse', document: encodeTopology(next) },
      );
    expect(held(net, e)).toEqual(['x 1']);
    const heir = net.start('x', { store: storeWith('x', next) });
    net.run(30_000);
    expect(writes(stored(heir))).toEqual([1]);
    expect(held(net, e)).toEqual([]);
  });

  it('a hint that replaces a corrupt one is counted once, and the backlog ends at zero', () => {
    const { net, e } = withoutA();
    for (const key of [KEY, OTHER]) net.fromCoordinator(e, lead(net, copyOf(1), { key, hintSlots: FOR_A }));
    damage(e, 'hints', locate(KEY));
    net.fromCoordinator(e, lead(net, copyOf(2), { hintSlots: FOR_A }));
    startA(net);
    net.run(20_000);
    expect(held(net, e)).toEqual([]);
    expect(e.store.count('hints')).toBe(0);
  });

  // The corrupt row's targets are unknown, and it may have held the only copy of a write for B.
  it.each([
    ['lead', (net: Net) => lead(net, copyOf(2), { hintSlots: FOR_A })],
    ['merge', (net: Net) => merge(net, elsewhere(2), { hintSlots: FOR_A })],
  ])('a hint that a %s puts in place of a corrupt one targets every slot', (_, message) => {
    const net = readyNet(FIVE, {}, ['c', 'd', 'e']);
    const e = net.pod('e');
    net.fromCoordinator(e, lead(net, copyOf(1), { hintSlots: FOR_B }));
    damage(e, 'hints', locate(KEY));
    const holder = net.pod('e');
    net.fromCoordinator(holder, message(net));
    expect(net.fromCoordinator(holder, read(net))).toMatchObject([{ role: 'holder', content: 'suspect' }]);
    net.run(20_000);
    // C gets the hint at once; A and B get it when they are back.
    expect(writes(stored(net.pod('c')))).toEqual([2]);
    expect(held(net, holder)).toEqual(['a 1', 'b 1']);
    startA(net);
    net.start('b', { store: storeWith('b', FIVE) });
    net.run(30_000);
    expect(['a', 'b'].map((name) => writes(stored(net.pod(name))))).toEqual([[2], [2]]);
    expect(held(net, holder)).toEqual([]);
    expect(holder.store.count('hints')).toBe(0);
  });

  it('a holder with a corrupt hint still refuses writes without valid hint slots', () => {
    const { net, e } = withoutA({ hintKeysMax: 1 });
    net.fromCoordinator(e, lead(net, copyOf(1), { hintSlots: FOR_A }));
    damage(e, 'hints', locate(KEY));
    for (const hintSlots of [0, 0b1000, 0b1001]) {
      expect(refusals(net.fromCoordinator(e, lead(net, copyOf(2), { hintSlots })))).toEqual(['not_owner']);
    }
    // The key already counts towards the limit, so a full holder accepts it.
    expect(net.fromCoordinator(e, lead(net, copyOf(2), { hintSlots: FOR_A }))).toMatchObject([
      { outcome: 'minted' },
    ]);
    expect(e.store.count('hints')).toBe(1);
  });

  it('a write into an intact hint adds only the requested target slots', () => {
    const { net, e } = withoutA();
    net.fromCoordinator(e, lead(net, copyOf(1), { hintSlots: FOR_A }));
    net.fromCoordinator(e, merge(net, elsewhere(2), { hintSlots: FOR_A }));
    expect(held(net, e)).toEqual(['a 1']);
  });

  it('the replacement of a corrupt hint targets only the slots that exist', () => {
    const two = topologyOf(['a', 'b']);
    const net = readyNet({ ...two, owners: two.owners.map(() => [0]), replicas: 1 }, {}, ['b']);
    const key = keyOf('any');
    net.fromCoordinator(net.pod('b'), lead(net, copyOf(1), { key, hintSlots: FOR_A }));
    damage(net.pod('b'), 'hints', locate(key));
    const b = net.start('b', { store: net.pod('b').store });
    net.run(3000);
    expect(refusals(net.fromCoordinator(b, lead(net, copyOf(2), { key, hintSlots: FOR_B })))).toEqual([
      'not_owner',
    ]);
    net.fromCoordinator(b, lead(net, copyOf(2), { key, hintSlots: FOR_A }));
    expect(held(net, b)).toEqual(['a 1']);
  });

  it('a fallback starts a new actor for a key that it has led, handed off and deleted', () => {
    const { net, e } = withoutA();
    net.fromCoordinator(e, lead(net, copyOf(1), { hintSlots: FOR_A }));
    const a = startA(net);
    net.run(20_000);
    net.fromCoordinator(e, lead(net, copyOf(2), { hintSlots: FOR_A }));
    net.run(20_000);
    expect(stored(a).history.actors).toHaveLength(2);
    expect(writes(stored(a))).toEqual([1, 2]);
  });
});

const headerLike = (pod: Pod) => ({ epoch: pod.epoch, topology: pod.topology });

function pulling(): {
  readonly net: Net;
  readonly a: Pod;
  readonly page: (entries: MessageOf<'hintPage'>['entries']) => readonly Message[];
} {
  const net = readyNet(FIVE);
  const a = net.pod('a');
  net.loses = (_, __, { kind }) => kind === 'hintPull';
  const [pull] = net.fromPeer(a, { name: 'e', ...headerLike(a) }, { kind: 'hintOffer', keys: 1 });
  const id = pull?.kind === 'hintPull' ? pull.id : -1;
  const page = (entries: MessageOf<'hintPage'>['entries']) =>
    responsesTo(net, a, { kind: 'hintPage', id, entries, more: true, next: new Uint8Array(0) });
  return { net, a, page };
}

/** Delivers a message from e, lets the runner take its steps, and returns what the pod has sent about hints. */
function responsesTo(net: Net, pod: Pod, message: Message): readonly Message[] {
  const before = net.sent.length;
  net.fromPeer(pod, { name: 'e', ...headerLike(pod) }, message);
  net.run(5);
  const sent = net.sent.slice(before).filter(({ from }) => from === 'a');
  return sent.map((each) => each.message).filter(({ kind }) => kind.startsWith('hint'));
}

function entry(net: Net, key = KEY, n = 1): MessageOf<'hintPage'>['entries'][number] {
  const state = elsewhere(n);
  const probe = net.pod('e');
  net.fromCoordinator(probe, merge(net, state, { key, hintSlots: FOR_A }));
  const found = probe.store.get('hints', locate(key));
  const row = found.kind === 'found' ? decodeRow(found.value) : undefined;
  return {
    key,
    digest: row?.digest ?? '',
    part: 0,
    parts: 1,
    singleAttempt: [],
    requires: [],
    state: row?.state ?? new Uint8Array(0),
  };
}

describe('invalid hint messages', () => {
  it('an owner ignores a hint page that it did not request, or that comes from another holder', () => {
    const { net, a, page } = pulling();
    const entries = [entry(net)];
    const message = { kind: 'hintPage' as const, id: 1, entries, more: false, next: new Uint8Array(0) };
    expect(net.fromPeer(a, { name: 'e', ...headerLike(a) }, message)).toEqual([]);
    expect(net.fromPeer(a, { name: 'd', ...headerLike(a) }, message)).toEqual([]);
    expect(a.store.count('rows')).toBe(0);
    expect(page(entries)).toMatchObject([{ kind: 'hintAck' }]);
  });

  it('a duplicate hint page changes nothing', () => {
    const { net, a, page } = pulling();
    const entries = [entry(net)];
    const first = page(entries);
    const after = stored(a);
    expect(page(entries)).toEqual(first);
    expect(stored(a)).toEqual(after);
  });

  // @rule 5
  it('an owner neither merges nor acknowledges an invalid page entry, and accepts the others', () => {
    const { net, a, page } = pulling();
    const good = entry(net, OTHER, 2);
    const bad = [
      { ...entry(net), digest: 'x'.repeat(16) },
      { ...entry(net), state: entry(net).state.subarray(1) },
      { ...entry(net), key: new Uint8Array(0) },
      { ...entry(net), key: keyOfOthers(ring(FIVE), 'a') },
    ];
    for (const each of bad) {
      expect(page([each, good])).toEqual([
        { kind: 'hintRefused', why: 'unmerged' },
        { kind: 'hintAck', entries: [{ key: OTHER, digest: good.digest }] },
      ]);
    }
    expect(net.events('a').filter((event) => event === 'bad_state')).toHaveLength(4);
    expect(a.store.count('rows')).toBe(1);
  });

  // @rule 5
  it('an owner does not acknowledge a part whose earlier parts are missing, so the holder keeps it (rule 6)', () => {
    const { net, a, page } = pulling();
    const good = entry(net, OTHER, 2);
    const early = { ...entry(net), requires: [{ actor: makeActor('b', 'AAAAAAAAAAA', 7), counter: 1 }] };
    expect(page([early, good])).toEqual([
      { kind: 'hintRefused', why: 'unmerged' },
      { kind: 'hintAck', entries: [{ key: OTHER, digest: good.digest }] },
    ]);
    expect(a.store.count('rows')).toBe(1);
  });

  it('an owner acknowledges a state only when it has merged every part of one version', () => {
    const { net, page } = pulling();
    const [older, newer] = [entry(net), entry(net, KEY, 2)];
    const acks = (state: typeof older, ...parts: readonly number[]) =>
      parts.flatMap((part) => page([{ ...state, part, parts: 3 }]));
    expect(acks(older, 0, 0, 2)).toEqual([]);
    expect(acks(newer, 1, 0)).toEqual([]);
    expect(acks(newer, 2)).toEqual([{ kind: 'hintAck', entries: [{ key: KEY, digest: newer.digest }] }]);
  });

  it('a node tolerates an ack for a hint that it does not hold, an empty offer and a malformed pull cursor', () => {
    const { net, a } = pulling();
    const from = { name: 'e', ...headerLike(a) };
    expect(
      net.fromPeer(a, from, {
        kind: 'hintAck',
        entries: [
          { key: KEY, digest: 'x'.repeat(16) },
          { key: new Uint8Array(0), digest: 'y'.repeat(16) },
        ],
      }),
    ).toEqual([{ kind: 'hintOffer', keys: 0 }]);
    expect(net.fromPeer(a, from, { kind: 'hintOffer', keys: 0 })).toEqual([]);
    expect(net.fromPeer(a, from, { kind: 'hintPull', id: 7, after: Uint8Array.of(1, 2) })).toEqual([]);
    expect(net.events('a')).toEqual(['bad_message']);
    expect(responsesTo(net, a, { kind: 'hintPull', id: 7, after: keyOf('zzz') })).toMatchObject([
      { kind: 'hintPage', id: 7, entries: [] },
    ]);
  });

  it('an owner ignores offers from non-members, which would otherwise be listed in every read reply', () => {
    const { net, a } = pulling();
    for (let i = 0; i < 300; i++) {
      expect(
        net.fromPeer(a, { name: `stranger-${i}`, ...headerLike(a) }, { kind: 'hintOffer', keys: 1 }),
      ).toEqual([]);
    }
    const [reply] = net.fromCoordinator(a, read(net));
    expect(reply?.kind === 'readReply' ? reply.hintHolders : []).toEqual(['e']);
  });
});
