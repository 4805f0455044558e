import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { encodeTopology, type Topology } from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import { locate } from './hint-ledger.ts';
import { copyOf, writes } from '../../../testing/one-key.ts';
import { type Net, type Pod, readyNet, ring, storeWith } from '../../../testing/pods.ts';
import { FIVE, lead, stored } from '../../../testing/requests.ts';
import { keysOwnedBy } from '../../../testing/ring.ts';

const [FOR_A, FOR_B] = [0b001, 0b010];
const KEYS = keysOwnedBy(ring(FIVE), ['a', 'b', 'c'], 1_200);
const [FIRST = new Uint8Array(0), SECOND = FIRST] = KEYS;

/** Starts a cluster in which a and b are down and e holds hints for them. */
function holding(keys = KEYS, hintSlots = FOR_A): { readonly net: Net; readonly e: Pod } {
  const net = readyNet(FIVE, { hintKeysMax: 10_000 }, ['c', 'd', 'e']);
  for (const key of keys) net.fromCoordinator(net.pod('e'), lead(net, copyOf(1), { key, hintSlots }));
  return { net, e: net.pod('e') };
}

type DiscardResponse = MessageOf<'discardResponse'>;

function request(net: Net, e: Pod, previewId?: number, target = 'a'): DiscardResponse {
  const [response] = net.fromCoordinator(e, { kind: 'discardRequest', id: 9, target, previewId });
  if (response?.kind !== 'discardResponse') throw new Error('expected a discardResponse');
  expect(response.id).toBe(9);
  return response;
}

function discardAll(net: Net, e: Pod, previewId: number): DiscardResponse {
  for (;;) {
    const response = request(net, e, previewId);
    if (response.status !== 'losing') return response;
  }
}

const hintCount = ({ store }: Pod) => store.count('hints');
const discarded = (net: Net) =>
  net.logs.filter(({ event }) => event === 'hints_discarded').map(({ fields }) => fields?.['hints']);

describe('discarding hints', () => {
  it('a preview discards nothing, and each later request discards and logs one slice of hints', () => {
    const { net, e } = holding();
    net.run(60_000);
    const preview = request(net, e);
    expect(preview).toMatchObject({ status: 'shown', keys: 1_200, oldestAgeMs: 60_000 });
    expect(hintCount(e)).toBe(1_200);
    expect(discarded(net)).toEqual([]);
    expect(request(net, e, preview.previewId)).toMatchObject({ status: 'losing', keys: 500 });
    expect(hintCount(e)).toBe(700);
    expect(discardAll(net, e, preview.previewId)).toMatchObject({
      status: 'lost',
      keys: 1_200,
      bytes: preview.bytes,
    });
    expect(hintCount(e)).toBe(0);
    expect(discarded(net)).toEqual([500, 500, 200]);
    // A repeated request gets the same response, in case the first was lost.
    expect(request(net, e, preview.previewId)).toMatchObject({
      status: 'lost',
      keys: 1_200,
      bytes: preview.bytes,
    });
    expect(request(net, e)).toMatchObject({ status: 'shown', keys: 0, bytes: 0, oldestAgeMs: 0 });
  });

  // @rule 6
  it('a discard spares hints that were created or written to after the preview', () => {
    const { net, e } = holding(KEYS.slice(0, 10));
    const { previewId } = request(net, e);
    const late = KEYS[20] ?? FIRST;
    net.fromCoordinator(e, lead(net, copyOf(2), { key: FIRST, hintSlots: FOR_A }));
    net.fromCoordinator(e, lead(net, copyOf(2), { key: late, hintSlots: FOR_A }));
    // The hint already holds this write; only the target slot is new.
    net.fromCoordinator(e, lead(net, copyOf(1), { key: SECOND, hintSlots: FOR_B }));
    expect(discardAll(net, e, previewId)).toMatchObject({ status: 'lost', keys: 8 });
    expect(writes(stored(e, FIRST, 'hints'))).toEqual([1, 2]);
    expect(hintCount(e)).toBe(3);
    net.start('a', { store: storeWith('a', FIVE) });
    net.run(20_000);
    expect(writes(stored(net.pod('a'), FIRST))).toEqual([1, 2]);
  });

  // @rule 6
  it('discarding the hints for one target keeps them for their other targets', () => {
    const { net, e } = holding(KEYS.slice(0, 10), FOR_A | FOR_B);
    expect(discardAll(net, e, request(net, e).previewId)).toMatchObject({ status: 'lost', keys: 10 });
    expect(request(net, e).keys).toBe(0);
    expect(request(net, e, undefined, 'b').keys).toBe(10);
    expect(hintCount(e)).toBe(10);
    net.start('b', { store: storeWith('b', FIVE) });
    net.start('a', { store: storeWith('a', FIVE) });
    net.run(20_000);
    expect(net.pod('a').store.count('rows')).toBe(0);
    expect(net.pod('b').store.count('rows')).toBe(10);
    expect(hintCount(e)).toBe(0);
  });

  it('hints delivered after the preview do not count as discarded, and a late ack changes nothing', () => {
    const { net, e } = holding(KEYS.slice(0, 10));
    const { previewId } = request(net, e);
    net.loses = (_, __, { kind }) => kind === 'hintAck';
    const { boot } = net.start('a', { store: storeWith('a', FIVE) });
    const acked = () => net.messages('hintAck', 'a').flatMap(({ entries }) => entries);
    while (acked().length < 10) net.run(1);
    const { epoch, topology } = e;
    const a = { name: 'a', boot, epoch, topology };
    const half = acked().slice(0, 4);
    net.fromPeer(e, a, { kind: 'hintAck', entries: half });
    expect(discardAll(net, e, previewId)).toMatchObject({ status: 'lost', keys: 6 });
    net.fromPeer(e, a, { kind: 'hintAck', entries: acked() });
    expect(hintCount(e)).toBe(0);
    expect(discarded(net)).toEqual([6]);
  });
});

describe('outdated previews', () => {
  const outdated = { status: 'outdated', keys: 0 };

  it('a preview is outdated after the holder restarts', () => {
    const { net, e } = holding();
    const { previewId } = request(net, e);
    request(net, e, previewId);
    const next = net.start('e', { store: e.store, seed: 8 });
    net.run(3_000);
    expect(request(net, next, previewId)).toMatchObject(outdated);
    expect(discardAll(net, next, request(net, next).previewId)).toMatchObject({ status: 'lost', keys: 700 });
  });

  it('a preview is outdated after a newer preview, and is not valid for another target', () => {
    const { net, e } = holding(KEYS.slice(0, 10), FOR_A | FOR_B);
    const { previewId } = request(net, e);
    expect(request(net, e, previewId, 'b')).toMatchObject(outdated);
    request(net, e, undefined, 'b');
    expect(request(net, e, previewId)).toMatchObject(outdated);
    expect(hintCount(e)).toBe(10);
  });

  it('a preview is outdated after a topology change', () => {
    const { net, e } = holding(KEYS.slice(0, 10));
    const { previewId } = request(net, e);
    const next: Topology = { ...FIVE, epoch: FIVE.epoch + 1 };
    const { epoch, topology } = e;
    net.fromPeer(
      e,
      { name: 'c', epoch, topology, toBoot: e.boot },
      { kind: 'topologyResponse', document: encodeTopology(next) },
    );
    expect(e.epoch).toBe(next.epoch);
    expect(request(net, e, previewId)).toMatchObject(outdated);
    expect(hintCount(e)).toBe(10);
  });

  it('a preview is outdated once more hints were written than it can track', () => {
    const { net, e } = holding(KEYS.slice(0, 10));
    const { previewId } = request(net, e);
    const { hints } = e.node['components'] as unknown as {
      hints: { observer: { onWrite(at: object): void } };
    };
    for (let prefix = 0; prefix < 100_000; prefix++) hints.observer.onWrite({ prefix, key: FIRST });
    expect(request(net, e, previewId)).toMatchObject(outdated);
  });
});

it('a holder discards no hints on a full disk, or at the request of a storage node', () => {
  const { net, e } = holding(KEYS.slice(0, 1));
  const { previewId } = request(net, e);
  const { epoch, topology } = e;
  const message = { kind: 'discardRequest', id: 1, target: 'a', previewId } as const;
  expect(net.fromPeer(e, { name: 'c', epoch, topology }, message)).toEqual([]);
  Object.assign(e.store, { readOnly: true });
  expect(request(net, e, previewId)).toMatchObject({ status: 'read_only', keys: 0 });
  expect(e.store.get('hints', locate(FIRST)).kind).toBe('found');
});

it('a discard that meets an undecodable hint throws, so that the host rolls back its deletions', () => {
  const { net, e } = holding(KEYS.slice(0, 10));
  const { previewId } = request(net, e);
  e.store.put('hints', locate(FIRST), Uint8Array.of(255));
  expect(() => request(net, e, previewId)).toThrow('unknown row version');
});
