import { must } from '@circlet/shared/assert.ts';
import { describe, expect, it } from 'vitest';
import type { Answer, Attempt, Operation, Version } from '../atomic/history.ts';
import type { Command } from '../atomic/model.ts';
import { jointHistoryUntil, type Part, type Transaction, type TransactionAnswer } from './history.ts';
import { whyNotSerializable } from './serializability.ts';

const GET = undefined;
const ADD: Command = { kind: 'patch', edits: [{ op: 'increment', path: [], by: 1 }] };
const IS_ABSENT = { kind: 'check', condition: 'absent' } as const;
const ABSENT = { kind: 'absent' } as const;
const NONE = { kind: 'none' } as const;
const UNKNOWN = { kind: 'unknown' } as const;

const put = (value: number, more = {}): Command => ({ kind: 'put', value, ...more });
/** In these histories, revision n has the value n. */
const version = (n: number) => ({ revision: BigInt(n), etag: `"${n}"`, content: `${n}` });
const found = (n: number): Answer => ({ kind: 'found', ...version(n) });
const written = (n: number, counter?: number): Answer => ({ kind: 'written', ...version(n), counter });
const done = (...answers: Answer[]): TransactionAnswer => ({ kind: 'done', answers });
const refused = (index: number, isFinal = false): TransactionAnswer => ({
  kind: 'refused',
  code: 'precondition_failed',
  index,
  isFinal,
});

type Call<A> = readonly [sent: number, answered: number, answer: A];
type Request = Transaction | (Operation & { readonly key: number });

/** A tick is a second. */
function attemptOf<A>([sent, tick, answer]: Call<A>): Attempt<A> {
  return { tick: sent, wallMs: 1_000 * sent, response: { tick, answer } };
}

function both(commands: readonly Part['command'][], ...calls: Call<TransactionAnswer>[]): Request {
  return {
    name: 'T',
    parts: commands.map((command, key) => ({ key, command })),
    attempts: calls.map(attemptOf),
  };
}

function one(key: number, command: Command | undefined, call: Call<Answer>): Request {
  return { name: 'S', key, command, attempts: [attemptOf(call)] };
}

function verdictOn(requests: readonly Request[], tickOf = (_key: number) => Infinity): string | undefined {
  const versions: Version[] = [1, 2, 3].map(version);
  const singles = requests.filter((each) => 'key' in each);
  const history = {
    keys: [0, 1].map((key) => ({
      operations: singles.filter((each) => each.key === key),
      versions,
      rounds: [],
    })),
    transactions: requests.filter((each) => 'parts' in each),
  };
  return whyNotSerializable(jointHistoryUntil(history, tickOf));
}

const read = (sent: number, ...answers: Answer[]) => both([GET, GET], [sent, sent + 1, done(...answers)]);
const WRITTEN = done(written(1), written(1));
const ADDED = done(written(1, 1), written(1, 1));
const PUTS = [put(1), put(1)];
const CREATE = [put(1), put(1, { condition: 'absent' })];

/** Each case has the requests that two histories share, and then the end of the good one and of the bad one. */
const CASES: Readonly<Record<string, readonly [shared: readonly Request[], good: Request, bad: Request]>> = {
  'a read of half a transaction': [
    [both(PUTS, [1, 9, WRITTEN])],
    read(2, ABSENT, ABSENT),
    read(2, found(1), ABSENT),
  ],
  'a read that misses an acknowledged transaction': [
    [both(PUTS, [1, 2, WRITTEN])],
    read(3, found(1), found(1)),
    read(3, ABSENT, ABSENT),
  ],
  'a get that misses a transaction which an earlier get of another key has shown': [
    [both(PUTS, [1, 9, WRITTEN]), one(0, GET, [3, 4, found(1)])],
    one(1, GET, [2, 6, ABSENT]),
    one(1, GET, [5, 6, ABSENT]),
  ],
  'two reads that see two writes in opposite orders': [
    [one(0, put(1), [1, 8, written(1)]), one(1, put(1), [2, 9, written(1)]), read(3, found(1), ABSENT)],
    read(3.5, found(1), found(1)),
    read(3.5, ABSENT, found(1)),
  ],
  'write skew': [
    [both([put(1), IS_ABSENT], [1, 4, done(written(1), NONE)])],
    both([IS_ABSENT, put(1)], [2, 3, refused(0)]),
    both([IS_ABSENT, put(1)], [2, 3, done(NONE, written(1))]),
  ],
  'a lost update': [
    [one(1, ADD, [1, 4, written(1, 1)])],
    both([ADD, ADD], [2, 3, done(written(2, 1), written(2, 2))]),
    both([ADD, ADD], [2, 3, done(written(2, 1), written(2, 1))]),
  ],
  'a refusal that names the wrong operation': [
    [one(1, put(1), [1, 2, written(1)])],
    both(CREATE, [3, 4, refused(1)]),
    both(CREATE, [3, 4, refused(0)]),
  ],
  'half of a transaction of unknown outcome': [
    [both(PUTS, [1, 2, UNKNOWN]), read(3, ABSENT, ABSENT)],
    read(5, found(1), found(1)),
    read(5, found(1), ABSENT),
  ],
  'an applied transaction whose outcome was none': [
    [read(3, found(1), found(1))],
    both(PUTS, [1, 2, UNKNOWN]),
    both(PUTS, [1, 2, NONE]),
  ],
  'a retry that counts twice': [
    [both([ADD, ADD], [1, 2, UNKNOWN], [3, 4, UNKNOWN])],
    read(5, found(1), found(1)),
    read(5, found(2), found(2)),
  ],
  'a retry with another response': [
    [],
    both([ADD, ADD], [1, 2, ADDED], [3, 4, ADDED]),
    both([ADD, ADD], [1, 2, ADDED], [3, 4, done(written(1, 1), written(1))]),
  ],
  'a retry that its own first attempt refuses': [
    [],
    both(CREATE, [1, 2, UNKNOWN], [3, 4, WRITTEN]),
    both(CREATE, [1, 2, UNKNOWN], [3, 4, refused(1)]),
  ],
  'an attempt that is applied after a final refusal': [
    [one(1, put(1), [5, 6, written(1)]), read(7, found(2), found(2))],
    both([put(2), put(2, { condition: '*' })], [1, 2, UNKNOWN], [3, 4, refused(1)]),
    both([put(2), put(2, { condition: '*' })], [1, 2, UNKNOWN], [3, 4, refused(1, true)]),
  ],
  'a value that expires early': [
    [both([put(1), put(1, { ttlSeconds: 5 })], [1, 2, WRITTEN])],
    read(6, found(1), ABSENT),
    read(5, found(1), ABSENT),
  ],
  'a revision that goes back': [
    [one(1, put(2), [1, 2, written(2)])],
    both(PUTS, [3, 4, done(written(3), written(3))]),
    both(PUTS, [3, 4, WRITTEN]),
  ],
};

describe('the checker of strict serializability', () => {
  it.each(Object.keys(CASES))('rejects %s, and accepts the correct history beside it', (name) => {
    const [shared, good, bad] = must(CASES[name], 'a case');
    expect(verdictOn([...shared, good])).toBeUndefined();
    expect(verdictOn([...shared, bad])).toMatch(/no order explains|and its retry/);
  });
});

describe('an excused loss', () => {
  it('ends the history of its own key only', () => {
    const lostWrite = [one(1, put(1), [1, 2, written(1)]), one(1, GET, [4, 5, ABSENT])];
    expect(verdictOn(lostWrite, (key) => (key === 1 ? 3 : Infinity))).toBeUndefined();
    expect(verdictOn(lostWrite, (key) => (key === 0 ? 3 : Infinity))).toContain('no order explains');
  });
});
