import type { Message } from '@circlet/shared/protocol/message.ts';
import { fullKey } from '@circlet/shared/ring/key.ts';
import { expect, it } from 'vitest';
import { locate } from '../hints/hint-ledger.ts';
import { Overtaking } from './overtaking.ts';

const keyOf = (byte: number) => fullKey(Uint8Array.of(98), Uint8Array.of(byte));
const read = (key: number, id = 1): Message => ({
  kind: 'read',
  id,
  deadlineMs: 0,
  key: keyOf(key),
  want: 'state',
});
const merge = (key: number): Message => ({
  kind: 'merge',
  id: 1,
  deadlineMs: 0,
  key: keyOf(key),
  hintSlots: 0,
  singleAttempt: [],
  clearsSuspect: false,
  requires: [],
  state: new Uint8Array(0),
});

/** Returns which of the messages may overtake an unsynced write of key 1. */
function allowed(...messages: readonly Message[]): readonly boolean[] {
  const overtaking = new Overtaking([locate(keyOf(1)).prefix]);
  return messages.map((message) => overtaking.allows(message));
}

// @rule 20
it('only a read of a key that the unsynced commit did not write may overtake it', () => {
  expect(allowed(read(1), read(2), { kind: 'heartbeat', id: 1, sentMs: 0 })).toEqual([false, true, false]);
});

it('a read does not overtake a waiting joint commit of any of its keys', () => {
  const entries = [2, 3].map((key) => ({ key: keyOf(key), state: new Uint8Array(0) }));
  const vote: Message = { kind: 'voteAll', id: 1, deadlineMs: 0, key: keyOf(2), verdict: 'staged', entries };
  expect(allowed(vote, read(3), read(4))).toEqual([false, false, true]);
});

it('a read does not overtake a waiting write of its key', () => {
  expect(allowed(read(2), merge(2), read(2), read(3))).toEqual([true, false, false, true]);
});

it('a vote never overtakes, and a read does not overtake a waiting vote on its key', () => {
  const state = new Uint8Array(0);
  const vote: Message = { kind: 'vote', id: 1, deadlineMs: 0, key: keyOf(2), wantsState: false, state };
  expect(allowed(vote, read(2), read(3))).toEqual([false, false, true]);
});

it('a request for changes never overtakes, because its position would cover unsynced stamps', () => {
  const fields = { key: keyOf(2), isPrefix: false, since: undefined, scan: undefined, mayHold: false };
  expect(allowed({ kind: 'changes', id: 1, ...fields })).toEqual([false]);
});

it('a read does not overtake its own allowance', () => {
  const allowance: Message = { kind: 'allowance', readId: 7, bytes: 1 };
  expect(allowed(allowance, read(2, 7), read(2, 8))).toEqual([false, false, true]);
});

it('a read does not overtake a topology that it may have been sent under', () => {
  expect(allowed({ kind: 'topologyResponse', document: new Uint8Array(0) }, read(2))).toEqual([false, false]);
});
