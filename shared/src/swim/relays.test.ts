import { expect, it } from 'vitest';
import { Relays } from './relays.ts';

const relay = { origin: 'o', originSeq: 70, target: 't', seq: 7 };

it("a relay ends once, by its target's ack or by its timeout", () => {
  const relays = new Relays();
  relays.open(relay);
  expect(relays.onAck('x', 7)).toBeUndefined();
  expect(relays.onAck('t', 8)).toBeUndefined();
  expect(relays.onAck('t', 7)).toEqual(relay);
  expect(relays.onAck('t', 7)).toBeUndefined();
  relays.open(relay);
  expect(relays.onTimeout('o', 6)).toBeUndefined();
  expect(relays.onTimeout('o', 7)).toEqual(relay);
  expect(relays.has('o', 7)).toBe(false);
});

it('a new relay replaces the previous one of the same origin', () => {
  const relays = new Relays();
  relays.open(relay);
  relays.open({ ...relay, target: 'u', seq: 8 });
  expect(relays.onAck('t', 7)).toBeUndefined();
  expect(relays.has('o', 8)).toBe(true);
  relays.forget('o');
  expect(relays.has('o', 8)).toBe(false);
});
