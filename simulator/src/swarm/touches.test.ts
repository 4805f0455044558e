import { exactTtl } from '@circlet/shared/causality/ttl.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { sipKey } from '@circlet/shared/hash/siphash.ts';
import { foundTopology } from '@circlet/shared/ring/founding.ts';
import { encodeTopology } from '@circlet/shared/ring/topology.ts';
import { emptyState } from '@circlet/shared/causality/key-state.ts';
import { describe, expect, it } from 'vitest';
import { Copies, type StoredEntry } from '../checks/copies.ts';
import { keyNamed } from '../scenarios/story.ts';
import { changedDuring, type Touch, writesOnAllOwners } from './touches.ts';

const KEY = keyNamed('k');
const OWNERS = ['a', 'b', 'c'];
const SENT_MS = 1_000;
const OTHER_EXPIRY_MS = 60_000;
const VALUE = {
  writeId: 'w'.repeat(16),
  dots: [],
  deleted: false,
  writtenAtMs: 0,
  packedTtl: exactTtl(0, OTHER_EXPIRY_MS),
  check: 0,
  body: new Uint8Array(),
};

/** Returns a touch that is sent while these owners have the value. */
function touchWith(holders: readonly string[]): Touch {
  const copies = new Copies({ ledgerOf: () => undefined });
  const members = OWNERS.map((name) => ({ name, zone: 'z', weight: 1 }));
  const disks = OWNERS.map((name) => name.repeat(32));
  const founding = { cluster: 'sim', vnodes: 2, replicas: 3, members };
  copies.topologies.recorded('a', encodeTopology(foundTopology(sipKey(new Uint8Array(16)), founding, disks)));
  const row = { state: { ...emptyState, siblings: [VALUE] } } as unknown as StoredEntry;
  for (const pod of holders) copies.diskOf(pod).rows.set(latin1(KEY), row);
  return {
    sentMs: SENT_MS,
    expiresAtMs: 5_000,
    tookMs: 0,
    onAllOwners: writesOnAllOwners(copies, KEY),
  } as Touch;
}

describe('a value that keeps another expiry although a touch has read it again after a reap round', () => {
  it.each([
    { is: 'is', what: 'has failed, and one owner lacked it', outcome: 'unknown', okMs: 0, on: ['a', 'b'] },
    { is: 'is not', what: 'has failed, but all owners had it', outcome: 'unknown', okMs: 0, on: OWNERS },
    { is: 'is', what: 'was acknowledged during the touch', outcome: 'ok', okMs: SENT_MS, on: ['a'] },
    { is: 'is not', what: 'was acknowledged before the touch', outcome: 'ok', okMs: SENT_MS - 1, on: ['a'] },
    {
      is: 'is not',
      what: 'was acknowledged later, but all owners had it',
      outcome: 'ok',
      okMs: SENT_MS,
      on: OWNERS,
    },
  ] as const)('$is excused if its put $what', ({ is, on, ...put }) => {
    expect(changedDuring(touchWith(on), VALUE, put, [])).toBe(is === 'is');
  });

  it.each([
    { is: 'is', when: 'during', endedMs: SENT_MS },
    { is: 'is not', when: 'before', endedMs: SENT_MS - 1 },
  ])('$is excused if that expiry is from a touch that ended $when this one', ({ is, endedMs }) => {
    const touch = touchWith(OWNERS);
    const other = { ...touch, expiresAtMs: OTHER_EXPIRY_MS, endedMs };
    expect(changedDuring(touch, VALUE, { outcome: 'ok', okMs: 0 }, [other])).toBe(is === 'is');
  });
});
