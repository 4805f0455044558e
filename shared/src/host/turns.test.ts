// @rule 58
import { expect, it } from 'vitest';
import { fullKey } from '../ring/key.ts';
import { inTurns } from './turns.ts';

/** `a1` is a read in bucket a. Any other name is the kind of a message, or `stop`. */
function eventOf(name: string) {
  if (name === 'stop') return { name, kind: name };
  const key = fullKey(Buffer.from(name.slice(0, 1)), Buffer.from(name));
  const message = name.length === 2 ? { kind: 'read', key } : { kind: name, readId: 1 };
  return { name, kind: 'message', message };
}

it.each([
  ['buckets take turns, and each keeps its order', 'a1 a2 a3 b1 b2 c1', 'a1 b1 c1 a2 b2 a3'],
  ['no request passes the topology that was sent for it', 'a1 a2 topology b1', 'a1 topology b1 a2'],
  ['an allowance moves with its request', 'a1 allowance a2 allowance b1', 'a1 allowance b1 allowance a2'],
  [
    "a touch's probe stays ahead of its request, and does not take its allowance along",
    'a1 allowance releaseRequest a2 b1',
    'a1 releaseRequest b1 allowance a2',
  ],
  ['an allowance whose request has not arrived stays last', 'a1 a2 allowance', 'a1 a2 allowance'],
  ['a stop passes no request', 'a1 a2 b1 stop', 'a1 b1 a2 stop'],
])('%s', (_, arrived, served) => {
  expect(inTurns(arrived.split(' ').map(eventOf)).map(({ name }) => name)).toEqual(served.split(' '));
});
