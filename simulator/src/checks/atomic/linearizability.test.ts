import { describe, expect, it } from 'vitest';
import {
  type Answer,
  type Attempt,
  type History,
  historyUntil,
  type Operation,
  REVISIONS_PER_EPOCH,
  type Version,
} from './history.ts';
import { whyNotLinearizable } from './linearizability.ts';
import type { Command } from './model.ts';

const tag = (revision: number) => `"${revision}"`;
const put = (value: number, more: { condition?: string; ttlSeconds?: number } = {}): Command => ({
  kind: 'put',
  value,
  ...more,
});
const add = (by: number, bounds: { min?: number } = {}): Command => ({
  kind: 'patch',
  edits: [{ op: 'increment', path: [], by, ...bounds }],
});
const touch = (ttlSeconds: number): Command => ({ kind: 'touch', ttlSeconds });
const GET = undefined;
const DELETE: Command = { kind: 'delete' };

const ABSENT: Answer = { kind: 'absent' };
const UNKNOWN: Answer = { kind: 'unknown' };
const REFUSED: Answer = { kind: 'refused', code: 'precondition_failed' };
const REFUSED_FOR_GOOD: Answer = { ...REFUSED, isFinal: true };
const stored = (revision: number, value: number) => ({
  revision: BigInt(revision),
  etag: tag(revision),
  content: String(value),
});
const found = (revision: number, value: number, expiresAtMs?: number): Answer => ({
  kind: 'found',
  ...stored(revision, value),
  expiresAtMs,
});
const written = (revision: number, counter?: number, existed = true): Answer => ({
  kind: 'written',
  revision: BigInt(revision),
  etag: tag(revision),
  existed,
  counter,
});
const created = (revision: number, counter?: number) => written(revision, counter, false);

type Try = readonly [sent: number, answered: number, answer: Answer, wallMs?: number];

function op(command: Command | undefined, ...tries: readonly Try[]): Operation {
  const attempts = tries.map(
    ([tick, answered, answer, wallMs = 0]): Attempt => ({
      tick,
      wallMs,
      response: { tick: answered, answer },
    }),
  );
  return { name: `${command?.kind ?? 'get'} ${attempts[0]?.tick}`, command, attempts };
}

const history = (operations: readonly Operation[], versions: readonly Version[] = []): History => ({
  operations,
  versions,
  rounds: [],
});
const first = op(put(10), [1, 2, created(1)]);
const lease = op(put(10, { ttlSeconds: 1 }), [1, 2, created(1)]);
const EPOCH = Number(REVISIONS_PER_EPOCH);

describe('linearizable histories', () => {
  it.each<[string, History]>([
    ['no operations', history([])],
    [
      'reads of the old and the new value during a write',
      history([
        first,
        op(put(20), [3, 9, written(2)]),
        op(GET, [4, 8, found(1, 10)]),
        op(GET, [5, 6, found(2, 20)]),
      ]),
    ],
    [
      'increments that are acknowledged out of order',
      history([op(add(1), [1, 3, written(2, 2)]), op(add(1), [2, 4, created(1, 1)])]),
    ],
    [
      'a write of unknown outcome that appears long afterwards',
      history(
        [first, op(put(20), [3, 4, UNKNOWN]), op(GET, [5, 6, found(1, 10)]), op(GET, [7, 8, found(2, 20)])],
        [stored(2, 20)],
      ),
    ],
    [
      'a stored write of unknown outcome that lost its revision to another',
      history([first, op(add(5), [3, 4, UNKNOWN]), op(add(1), [5, 6, written(2, 11)])], [stored(2, 15)]),
    ],
    [
      'a write of unknown outcome that only a torn commit held',
      history(
        [first, op(add(5), [3, 4, UNKNOWN]), op(add(1), [5, 6, written(3, 16)])],
        [{ revision: 2n, isUnseen: true }],
      ),
    ],
    [
      'a retry that gets the result of its first attempt',
      history([
        first,
        op(add(1), [3, 4, UNKNOWN], [7, 8, written(2, 11)]),
        op(add(1), [5, 6, written(3, 12)]),
      ]),
    ],
    [
      'a first attempt that takes effect after its retry was refused',
      history(
        [
          op(put(20, { condition: '*' }), [1, 2, UNKNOWN], [3, 4, REFUSED]),
          op(put(10), [5, 6, created(1)]),
          op(GET, [7, 8, found(2, 20)]),
        ],
        [stored(2, 20)],
      ),
    ],
    ['a revision that jumps to the start of an epoch', history([first, op(put(20), [3, 4, written(EPOCH)])])],
    [
      'a value that a fast clock has expired for a slow one too',
      history([lease, op(GET, [3, 4, found(1, 10, 1000), 999], [5, 6, UNKNOWN, 1000], [7, 8, ABSENT, 0])]),
    ],
    [
      'a value that a reap round has expired',
      { ...history([lease, op(GET, [4, 5, ABSENT])]), rounds: [{ tick: 3, wallMs: 1000 }] },
    ],
    [
      'a final refusal that is repeated although the condition holds by now',
      history([
        op(put(20, { condition: '*' }), [1, 2, REFUSED_FOR_GOOD], [5, 6, REFUSED_FOR_GOOD]),
        op(put(10), [3, 4, created(1)]),
      ]),
    ],
    [
      'concurrent touches in either order',
      history([
        lease,
        op(touch(5), [3, 5, written(1)]),
        op(touch(9), [4, 6, written(1)]),
        op(GET, [7, 8, found(1, 10, 5000)]),
      ]),
    ],
    [
      'a touch of unknown outcome that a disk has stored',
      history(
        [lease, op(touch(5), [3, 4, UNKNOWN]), op(GET, [5, 6, found(1, 10, 5000)])],
        [{ ...stored(1, 10), expiresAtMs: 5000 }],
      ),
    ],
    ['a delete of an absent key', history([op(DELETE, [1, 2, created(0)]), op(GET, [3, 4, ABSENT])])],
  ])('the checker accepts %s', (_, each) => {
    expect(whyNotLinearizable(each)).toBeUndefined();
  });

  it('the checker finds the 100 of 200 increments of unknown outcome that took effect', () => {
    const unknown = Array.from({ length: 200 }, (_, i) => op(add(1), [10 + i, 300 + i, UNKNOWN]));
    const versions = Array.from({ length: 200 }, (_, i) => stored(2 + i, 11 + i));
    const ending = (value: number) =>
      history([first, ...unknown, op(GET, [600, 601, found(101, value)])], versions);
    expect(whyNotLinearizable(ending(110))).toBeUndefined();
    expect(whyNotLinearizable(ending(111))).toMatch(/^no order explains get 600 [^(]*\([^(]*$/);
  });
});

describe('histories that are not linearizable', () => {
  it.each<[string, History]>([
    ['a stale read', history([first, op(put(20), [3, 4, written(2)]), op(GET, [5, 6, found(1, 10)])])],
    ['a lost write', history([first, op(GET, [3, 4, ABSENT])])],
    ['a read of a write that was sent later', history([op(GET, [-1, 0, found(1, 10)]), first])],
    ['a stored value that no client wrote', history([first, op(GET, [3, 4, found(2, 20)])], [stored(2, 20)])],
    [
      'a read that goes back during a write',
      history([first, op(put(20), [3, 9, written(2)]), op(GET, [4, 5, found(2, 20)], [6, 7, found(1, 10)])]),
    ],
    [
      'two winners of a create',
      history([
        op(put(1, { condition: 'absent' }), [1, 3, created(1)]),
        op(put(2, { condition: 'absent' }), [2, 4, created(2)]),
      ]),
    ],
    [
      'two winners of a compare-and-set',
      history([
        first,
        op(put(1, { condition: tag(1) }), [3, 5, written(2)]),
        op(put(2, { condition: tag(1) }), [4, 6, written(3)]),
      ]),
    ],
    [
      'a refusal although the condition held',
      history([first, op(put(1, { condition: tag(1) }), [3, 4, REFUSED])]),
    ],
    [
      'two writes with one revision',
      history([first, op(put(1), [3, 5, written(2)]), op(put(2), [4, 6, written(2)])]),
    ],
    ['a revision that no write explains', history([first, op(put(20), [3, 4, written(3)])])],
    [
      'a revision that goes back after a delete',
      history([first, op(DELETE, [3, 4, written(2)]), op(put(20), [5, 6, created(1)])]),
    ],
    [
      'a count that is returned twice',
      history([op(add(1), [1, 3, created(1, 1)]), op(add(1), [2, 4, written(2, 1)])]),
    ],
    ['an increment beyond its bound', history([first, op(add(-11, { min: 0 }), [3, 4, written(2, -1)])])],
    [
      'an increment that counts twice',
      history([first, op(add(1), [3, 4, UNKNOWN], [5, 6, written(3, 12)])], [stored(2, 11), stored(3, 12)]),
    ],
    [
      'an increment of unknown outcome that counts twice',
      history(
        [first, op(add(1), [3, 4, UNKNOWN], [5, 6, UNKNOWN]), op(GET, [7, 8, found(3, 12)])],
        [stored(2, 11), stored(3, 12)],
      ),
    ],
    [
      'a retry that is refused because of its own first attempt',
      history([first, op(put(20, { condition: tag(1) }), [3, 4, UNKNOWN], [5, 6, REFUSED])], [stored(2, 20)]),
    ],
    [
      'a write that takes effect although its outcome was none',
      history([first, op(put(20), [3, 4, { kind: 'none' }]), op(GET, [5, 6, found(2, 20)])], [stored(2, 20)]),
    ],
    [
      'a first attempt that takes effect after its retry was refused for good',
      history(
        [
          op(put(20, { condition: '*' }), [1, 2, UNKNOWN], [3, 4, REFUSED_FOR_GOOD]),
          op(put(10), [5, 6, created(1)]),
          op(GET, [7, 8, found(2, 20)]),
        ],
        [stored(2, 20)],
      ),
    ],
    ['a value that expires early', history([lease, op(GET, [3, 4, ABSENT, 999])])],
    ['a value that is read after its expiry', history([lease, op(GET, [3, 4, found(1, 10, 1000), 1000])])],
    [
      'an expired value that returns for a slow clock',
      history([lease, op(GET, [3, 4, ABSENT, 1000], [5, 6, found(1, 10, 1000), 0])]),
    ],
    ['a touch that changes the revision', history([lease, op(touch(5), [3, 4, written(2)])])],
    ['a touch of an expired value', history([lease, op(touch(5), [3, 4, written(1), 1000])])],
    [
      'a touch that undoes a later one',
      history([
        lease,
        op(touch(5), [3, 4, written(1)]),
        op(touch(9), [5, 6, written(1)]),
        op(GET, [7, 8, found(1, 10, 5000)]),
      ]),
    ],
    [
      'a put that loses the expiry that it should keep',
      history([
        lease,
        op({ kind: 'put', value: 20, ttlIf: 'no_value' }, [3, 4, written(2)]),
        op(GET, [5, 6, found(2, 20)]),
      ]),
    ],
    [
      'a patch that renews a TTL',
      history([
        lease,
        op({ kind: 'patch', edits: [], ttlSeconds: 5 }, [3, 4, written(2)]),
        op(GET, [5, 6, found(2, 10, 5000)]),
      ]),
    ],
  ])('the checker rejects %s', (_, each) => {
    expect(whyNotLinearizable(each)).toMatch(/^no order explains /);
  });

  it('the checker rejects a repeat that gets another result than the first acknowledgement', () => {
    expect(whyNotLinearizable(history([op(add(1), [1, 2, created(1, 1)], [3, 4, written(2, 2)])]))).toBe(
      'patch 1 was written at revision 0:1, was absent, counter 1, and its retry written at revision 0:2, counter 2',
    );
  });

  it('a violation names the first answer that no order explains, and the part before it passes', () => {
    const lost = history([first, op(GET, [3, 4, found(1, 10)]), op(GET, [5, 6, ABSENT])]);
    expect(whyNotLinearizable(lost)).toBe('no order explains get 5 (absent) after 10 at revision 0:1');
    expect(whyNotLinearizable(historyUntil(lost, 6))).toBeUndefined();
    expect(whyNotLinearizable(historyUntil(lost, 7))).toBeDefined();
  });
});
