import { expect, it } from 'vitest';
import type { Answer } from '../atomic/history.ts';
import type { Transaction, TransactionAnswer } from './history.ts';
import { sign, whyNotWhole } from './orders.ts';

const UNKNOWN = { kind: 'unknown' } as const;
const REFUSED = { kind: 'refused', code: 'out_of_range', index: 0 } as const;

const version = (n: number) => ({ revision: BigInt(n), etag: `"${n}"` });

function acknowledged(counter: number, n = counter): TransactionAnswer {
  const written = { kind: 'written', counter, ...version(n) } as const;
  return { kind: 'done', answers: [written, written] };
}

function order(name: string, answers: TransactionAnswer[], limit?: number): Transaction {
  return {
    name,
    parts: [0, 1].map((key) => ({ key, command: sign(name, key === 0 ? limit : undefined) })),
    attempts: answers.map((answer) => ({ tick: 1, wallMs: 0, response: { tick: 2, answer } })),
  };
}

function signed(names: string, count = names.length, n = count): Answer {
  const content = JSON.stringify({ count, names: names.split(''), last: names.at(-1) });
  return names === '' ? { kind: 'absent' } : { kind: 'found', content, ...version(n) };
}

/** It begins after all orders have ended. */
function snapshot(first: Answer, second = first): Transaction {
  const answer = { kind: 'done', answers: [first, second] } as const;
  return {
    name: 'S',
    parts: [0, 1].map((key) => ({ key, command: undefined })),
    attempts: [{ tick: 3, wallMs: 0, response: { tick: 4, answer } }],
  };
}

const A = order('a', [acknowledged(1)]);

it.each(['a', 'ab'])('accepts a snapshot with the orders %s, if the outcome of b is unknown', (names) => {
  const history = [A, order('b', [UNKNOWN]), order('c', [REFUSED], 1), snapshot(signed(names))];
  expect(whyNotWhole(history, [])).toBeUndefined();
});

it.each([
  ['in 1 of 2 keys', [order('a', [UNKNOWN]), snapshot(signed('a'), signed(''))]],
  ['counts 2 for 1 orders', [A, snapshot(signed('a', 2))]],
  ['after it was acknowledged', [A, snapshot(signed(''))]],
  ['although it has failed', [order('a', [{ kind: 'none' }]), snapshot(signed('a'))]],
  ['lacks the acknowledged ETag or revision', [A, snapshot(signed('a', 1, 2))]],
  ['does not fit its count', [order('a', [acknowledged(2)]), snapshot(signed('a'))]],
  ['is within its limit', [A, order('b', [REFUSED], 2), snapshot(signed('a'))]],
  ['has passed its limit', [order('a', [acknowledged(2)], 1)]],
  ['two different results', [order('a', [acknowledged(1), acknowledged(1, 2)])]],
  ['fit no order', [A, order('b', [acknowledged(2, 1)])]],
])('rejects a history with the words "%s"', (why, history) => {
  expect(whyNotWhole(history, [])).toContain(why);
});
