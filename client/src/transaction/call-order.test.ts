import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { range, textOf } from '../../testing/helpers.ts';
import { connect, type Transaction, type TransportRequest } from '../index.ts';

/** Which writes of a client are in flight together. The coordinator is scripted, and responds when a test tells it to. */

const RESPONSE = {
  status: 200,
  headers: { 'circlet-trace-id': 't', 'circlet-context': 'c', 'circlet-revision': '1', etag: '"1"' },
  body: Buffer.from('{"counter":1,"results":[]}'),
};

function setUp() {
  const open = new Map<TransportRequest, () => void>();
  const send = (request: TransportRequest) =>
    new Promise<typeof RESPONSE>((resolve) => {
      open.set(request, () => resolve({ ...RESPONSE, status: request.method === 'PUT' ? 204 : 200 }));
    });
  const client = connect({ url: 'http://coordinator.invalid', transport: { send } });
  const keys = client.atomic<number>('b');
  const order = (id: string, ...items: string[]) =>
    items.reduce(
      (tx, item) => tx.increment(keys, item, -1, { min: 0 }),
      client.transaction().create(keys, id, 1),
    );
  /** Responds to all requests in flight at once, until none follows. Returns the requests of each such round. */
  const rounds = async () => {
    const all: TransportRequest[][] = [];
    await setImmediate();
    while (open.size > 0) {
      all.push([...open.keys()]);
      for (const respond of open.values()) respond();
      open.clear();
      await setImmediate();
    }
    return all;
  };
  const sizes = async () => (await rounds()).map((round) => round.length);
  return { client, keys, order, rounds, sizes };
}

/** The first key of a transaction, or the method of another write. */
const nameOf = ({ method, body }: TransportRequest): string =>
  method === 'POST' ? JSON.parse(textOf(body as Uint8Array)).operations[0].key : method;

describe('transactions that only increment a key', () => {
  it('overlap up to 48 at a time', async () => {
    const { order, sizes } = setUp();
    for (const i of range(100)) void order(`order-${i}`, 'tea').commit();
    expect(await sizes()).toEqual([48, 48, 4]);
  });

  it('share eight writer ids with plain increments if that key is their primary', async () => {
    const { client, keys, rounds } = setUp();
    for (const i of range(10)) {
      void client.transaction().increment(keys, 'tea').create(keys, `order-${i}`, 1).commit();
      void keys.increment('tea');
    }
    const sent = await rounds();
    expect(sent.map((round) => round.length)).toEqual([8, 8, 4]);
    expect(new Set(sent.flat().map(({ headers }) => headers['idempotency-key'])).size).toBe(8);
  });

  it('keep their place among the other writes of each of their keys', async () => {
    const { keys, order, rounds } = setUp();
    void order('a', 'tea').commit();
    void order('b', 'tea').commit();
    void keys.set('tea', 5);
    void order('c', 'tea').commit();
    void order('d', 'tea').commit();
    void order('d', 'kettle').commit();
    const names = (await rounds()).map((round) => round.map(nameOf));
    expect(names).toEqual([['a', 'b'], ['PUT'], ['c', 'd'], ['d']]);
  });

  it('wait for earlier increments in another direction only if they, or a waiting one in their direction, have a bound', async () => {
    const { client, keys, order, rounds } = setUp();
    const add = (id: string, by: number) =>
      client.transaction().create(keys, id, 1).increment(keys, 'tea', by);
    void add('a', 5).commit();
    void add('b', 1).commit();
    void order('c', 'tea').commit();
    void order('d', 'tea').commit();
    void keys.increment('tea', 1);
    void order('e', 'tea').commit();
    void add('credit', 1).commit();
    void add('debit', -1).commit();
    void keys.increment('tea', 1, { max: 9 });
    const names = (await rounds()).map((round) => round.map(nameOf).toSorted().join());
    expect(names).toEqual(['PATCH,a,b,credit', 'c,d,debit,e', 'PATCH']);
  });

  it('have a direction for each field', async () => {
    const { keys, order, sizes } = setUp();
    for (const i of range(5))
      void order(`order-${i}`)
        .increment(keys, 'tea', -1, { path: 'left' })
        .increment(keys, 'tea', 1, { path: 'sold' })
        .commit();
    void keys.increment('tea', 1, { path: ['left'], max: 9 });
    expect(await sizes()).toEqual([5, 1]);
  });

  it('hold up no increment of their other keys while they wait for a busy one', async () => {
    const { keys, order, rounds } = setUp();
    for (const i of range(200)) void order(`order-${i}`, `item-${i % 2}`, 'tea').commit();
    void order('other', 'item-0', 'kettle').commit();
    void keys.increment('item-1', -1);
    const [first = []] = await rounds();
    expect(first.map(nameOf)).toEqual(expect.arrayContaining(['other', 'PATCH']));
  });

  it('give up their place when they are aborted', async () => {
    const { order, sizes } = setUp();
    const abort = new AbortController();
    for (const i of range(48)) void order(`early-${i}`, 'tea').commit();
    const aborted = order('aborted', 'tea').commit({ signal: abort.signal });
    for (const i of range(49)) void order(`late-${i}`, 'tea').commit();
    await setImmediate();
    abort.abort();
    await expect(aborted).rejects.toMatchObject({ code: 'aborted', outcome: 'none' });
    expect(await sizes()).toEqual([48, 48, 1]);
  });

  it('do not overlap on their primary if the caller numbers them', async () => {
    const { client, keys, rounds } = setUp();
    for (const sequence of [1, 2])
      void client.transaction().increment(keys, 'tea').commit({ idempotencyKey: 'till', sequence });
    const numbers = (await rounds()).map((round) => round.map(({ headers }) => headers['circlet-sequence']));
    expect(numbers).toEqual([['1'], ['2']]);
  });
});

it('plain increments overlap with each other in any direction', async () => {
  const { keys, sizes } = setUp();
  for (const by of [1, -1, 1, -1]) void keys.increment('tea', by);
  expect(await sizes()).toEqual([4]);
});

describe('a transaction runs between the earlier and the later increments of a key', () => {
  type Steps = (tx: Transaction, keys: ReturnType<typeof setUp>['keys']) => Transaction;
  const addTag = [{ op: 'set', path: ['tag'], value: 1 }] as const;

  it.each<[string, Steps]>([
    ['sets', (tx, keys) => tx.set(keys, 'tea', 1)],
    ['deletes', (tx, keys) => tx.delete(keys, 'tea')],
    ['patches and increments', (tx, keys) => tx.patch(keys, 'tea', addTag).increment(keys, 'tea')],
    ['increments and patches', (tx, keys) => tx.increment(keys, 'tea').patch(keys, 'tea', addTag)],
    ['checks and increments', (tx, keys) => tx.check(keys, 'tea', { revision: 1n }).increment(keys, 'tea')],
  ])('that it %s', async (_, steps) => {
    const { keys, order, rounds } = setUp();
    void order('earlier', 'tea').commit();
    void steps(order('between', 'kettle'), keys).commit();
    void order('later', 'tea').commit();
    const names = (await rounds()).map((round) => round.map(nameOf));
    expect(names).toEqual([['earlier'], ['between'], ['later']]);
  });
});

it.each([
  ['succeeds once the credit before it has arrived', -5, ['5', '-5', '-5'], 0],
  ['fails if that credit does not cover it', -6, ['5', '-6', '-6'], 'out_of_range'],
])('a plain debit that has overtaken a plain credit %s', async (_, debit, expected, result) => {
  let counter = 0;
  const sent: string[] = [];
  const refused = Promise.withResolvers<void>();
  const send = async ({ body }: TransportRequest) => {
    const [{ by, min }] = JSON.parse(textOf(body as Uint8Array)).operations;
    sent.push(String(by));
    if (by > 0) await refused.promise.then(() => setImmediate());
    if (counter + by < min) {
      refused.resolve();
      const problem = { type: 'urn:circlet:problem:out_of_range', code: 'out_of_range', status: 409 };
      return {
        status: 409,
        headers: { 'content-type': 'application/problem+json' },
        body: Buffer.from(JSON.stringify(problem)),
      };
    }
    counter += by;
    return { ...RESPONSE, body: Buffer.from(JSON.stringify({ counter })) };
  };
  const keys = connect({ url: 'http://coordinator.invalid', transport: { send } }).atomic<number>('b');
  void keys.increment('cash', 5);
  expect(await keys.increment('cash', debit, { min: 0 }).catch(({ code }) => code)).toBe(result);
  expect(sent).toEqual(expected);
});
