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

/** Neither a nor b runs, and e holds hints for them. */
function holding(keys = KEYS, hintSlots = FOR_A): { readonly net: Net; readonly e: Pod } {
  const net = readyNet(FIVE, { hintKeysMax: 10_000 }, ['c', 'd', 'e']);
  for (const key of keys) net.ask(net.pod('e'), lead(net, copyOf(1), { key, hintSlots }));
  return { net, e: net.pod('e') };
}

type Told = MessageOf<'discardResponse'>;

function ask(net: Net, e: Pod, previewId?: number, target = 'a'): Told {
  const [answer] = net.ask(e, { kind: 'discardRequest', id: 9, target, previewId });
  if (answer?.kind !== 'discardResponse') throw new Error('it is answered');
  expect(answer.id).toBe(9);
  return answer;
}

function loseAll(net: Net, e: Pod, look: number): Told {
  for (;;) {
    const told = ask(net, e, look);
    if (told.status !== 'losing') return told;
  }
}

const rest = ({ store }: Pod) => store.count('hints');
const discarded = (net: Net) =>
  net.notices.filter(({ event }) => event === 'hints_discarded').map(({ fields }) => fields?.['hints']);

describe('hints that an operator gives up', () => {
  it('are shown first, which changes nothing, and then go step by step, each counted', () => {
    const { net, e } = holding();
    net.run(60_000);
    const shown = ask(net, e);
    expect(shown).toMatchObject({ status: 'shown', keys: 1_200, oldestAgeMs: 60_000 });
    expect([rest(e), discarded(net)]).toEqual([1_200, []]);
    expect(ask(net, e, shown.previewId)).toMatchObject({ status: 'losing', keys: 500 });
    expect(rest(e)).toBe(700);
    expect(loseAll(net, e, shown.previewId)).toMatchObject({
      status: 'lost',
      keys: 1_200,
      bytes: shown.bytes,
    });
    expect([rest(e), discarded(net)]).toEqual([0, [500, 500, 200]]);
    // An answer that was lost is given again.
    expect(ask(net, e, shown.previewId)).toMatchObject({ status: 'lost', keys: 1_200, bytes: shown.bytes });
    expect(ask(net, e)).toMatchObject({ status: 'shown', keys: 0, bytes: 0, oldestAgeMs: 0 });
  });

  // @rule 6
  it('stay when they were written to, or taken, since they were shown', () => {
    const { net, e } = holding(KEYS.slice(0, 10));
    const { previewId } = ask(net, e);
    const late = KEYS[20] ?? FIRST;
    net.ask(e, lead(net, copyOf(2), { key: FIRST, hintSlots: FOR_A }));
    net.ask(e, lead(net, copyOf(2), { key: late, hintSlots: FOR_A }));
    // The write is known, and only its slot is new.
    net.ask(e, lead(net, copyOf(1), { key: SECOND, hintSlots: FOR_B }));
    expect(loseAll(net, e, previewId)).toMatchObject({ status: 'lost', keys: 8 });
    expect(writes(stored(e, FIRST, 'hints'))).toEqual([1, 2]);
    expect(rest(e)).toBe(3);
    net.start('a', { store: storeWith('a', FIVE) });
    net.run(20_000);
    expect(writes(stored(net.pod('a'), FIRST))).toEqual([1, 2]);
  });

  // @rule 6
  it('stay for the others that they are owed to', () => {
    const { net, e } = holding(KEYS.slice(0, 10), FOR_A | FOR_B);
    expect(loseAll(net, e, ask(net, e).previewId)).toMatchObject({ status: 'lost', keys: 10 });
    expect([ask(net, e).keys, ask(net, e, undefined, 'b').keys, rest(e)]).toEqual([0, 10, 10]);
    net.start('b', { store: storeWith('b', FIVE) });
    net.start('a', { store: storeWith('a', FIVE) });
    net.run(20_000);
    expect([net.pod('a').store.count('rows'), net.pod('b').store.count('rows'), rest(e)]).toEqual([0, 10, 0]);
  });

  it('are no loss when they were delivered meanwhile, and an acknowledgement that comes late finds nothing', () => {
    const { net, e } = holding(KEYS.slice(0, 10));
    const { previewId } = ask(net, e);
    net.loses = (_, __, { kind }) => kind === 'hintAck';
    const { boot } = net.start('a', { store: storeWith('a', FIVE) });
    while (net.messages('hintAck', 'a').length === 0) net.run(1);
    const [ack] = net.messages('hintAck', 'a');
    const { epoch, topology } = e;
    const a = { name: 'a', boot, epoch, topology };
    const half = ack?.entries.slice(0, 4) ?? [];
    net.tell(e, a, { kind: 'hintAck', entries: half });
    expect(loseAll(net, e, previewId)).toMatchObject({ status: 'lost', keys: 6 });
    net.tell(e, a, { kind: 'hintAck', entries: ack?.entries ?? [] });
    expect([rest(e), discarded(net)]).toEqual([0, [6]]);
  });
});

describe('what was shown is not known any more', () => {
  const outdated = { status: 'outdated', keys: 0 };

  it('in the next life of the holder', () => {
    const { net, e } = holding();
    const { previewId } = ask(net, e);
    ask(net, e, previewId);
    const next = net.start('e', { store: e.store, seed: 8 });
    net.run(3_000);
    expect(ask(net, next, previewId)).toMatchObject(outdated);
    expect(loseAll(net, next, ask(net, next).previewId)).toMatchObject({ status: 'lost', keys: 700 });
  });

  it('when somebody else has looked since, or for another node', () => {
    const { net, e } = holding(KEYS.slice(0, 10), FOR_A | FOR_B);
    const { previewId } = ask(net, e);
    expect(ask(net, e, previewId, 'b')).toMatchObject(outdated);
    ask(net, e, undefined, 'b');
    expect(ask(net, e, previewId)).toMatchObject(outdated);
    expect(rest(e)).toBe(10);
  });

  it('when who is owed them may have changed', () => {
    const { net, e } = holding(KEYS.slice(0, 10));
    const { previewId } = ask(net, e);
    const next: Topology = { ...FIVE, epoch: FIVE.epoch + 1 };
    const { epoch, topology } = e;
    net.tell(
      e,
      { name: 'c', epoch, topology, toBoot: e.boot },
      { kind: 'topologyResponse', document: encodeTopology(next) },
    );
    expect(e.epoch).toBe(next.epoch);
    expect(ask(net, e, previewId)).toMatchObject(outdated);
    expect(rest(e)).toBe(10);
  });

  it('when more was written than it keeps in mind', () => {
    const { net, e } = holding(KEYS.slice(0, 10));
    const { previewId } = ask(net, e);
    const { hints } = e.node as unknown as { hints: { observer: { wrote(at: object): void } } };
    for (let prefix = 0; prefix < 100_000; prefix++) hints.observer.wrote({ prefix, key: FIRST });
    expect(ask(net, e, previewId)).toMatchObject(outdated);
  });
});

it('is not for a full disk, nor for a pod that is no coordinator', () => {
  const { net, e } = holding(KEYS.slice(0, 1));
  const { previewId } = ask(net, e);
  const { epoch, topology } = e;
  const question = { kind: 'discardRequest', id: 1, target: 'a', look: previewId } as const;
  expect(net.tell(e, { name: 'c', epoch, topology }, question)).toEqual([]);
  Object.assign(e.store, { readOnly: true });
  expect(ask(net, e, previewId)).toMatchObject({ status: 'read_only', keys: 0 });
  expect(e.store.get('hints', locate(FIRST)).kind).toBe('readReply');
});
