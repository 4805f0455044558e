import { expect, test } from 'vitest';
import { CircletError } from '@circlet/client/index.ts';
import { problemError } from '@circlet/client/problems.ts';
import { useVirtualTime } from '../../testing/virtual-time.ts';
import { AutoBatching } from './auto-batching.ts';
import { type Chunk, type ImportOptions, Importer } from './importer.ts';
import type { AnyRecord } from './read/record.ts';
import type { Item, Send } from './sender.ts';
import { Tally } from './report/tally.ts';

useVirtualTime();

function record(number: number, key = `k${number}`, value = `v${number}`): AnyRecord {
  const bytes = Buffer.from(value);
  return {
    kind: 'record',
    number,
    line: number,
    key,
    value: bytes,
    contentType: 'text/plain',
    source: bytes,
  };
}

function malformed(number: number): AnyRecord {
  return { kind: 'malformed', number, line: number, reason: 'bad', source: Buffer.from('?') };
}

async function* chunksOf(...chunks: AnyRecord[][]): AsyncGenerator<Chunk> {
  let bytes = 0;
  for (const records of chunks) {
    yield { records, bytesBefore: bytes, bytesAfter: bytes + 100 };
    bytes += 100;
    await Promise.resolve();
  }
}

const problem = (status: number, code: string): CircletError => problemError({ code }, status, {}, true);

function setup(send: Send, changes: Partial<ImportOptions> = {}) {
  const tally = new Tally();
  const failed: [number, string][] = [];
  const stop = new AbortController();
  const importer = new Importer({
    bucket: 'b',
    skip: 0,
    concurrency: 4,
    batch: 1,
    retryForMs: 120_000,
    send,
    tally,
    onFailed: (each, error: CircletError | undefined) =>
      failed.push([each.number, error?.code ?? 'malformed']),
    stop: stop.signal,
    ...changes,
  });
  return { importer, tally, failed, stop };
}

const stored: Send = (items) => Promise.resolve(items.map(() => 'stored'));
const numbers = (from: number, to: number): number[] =>
  Array.from({ length: to - from + 1 }, (_, i) => from + i);

test('the importer sends every record once and counts it', async () => {
  const sent: string[] = [];
  const { importer, tally } = setup((items) => {
    sent.push(...items.map((item) => item.record.key));
    return stored(items);
  });
  const ending = await importer.run(
    chunksOf(
      numbers(1, 7).map((n) => record(n)),
      [],
      numbers(8, 10).map((n) => record(n)),
    ),
  );
  expect(ending).toEqual({ kind: 'finished' });
  expect(sent.toSorted()).toEqual(
    numbers(1, 10)
      .map((n) => `k${n}`)
      .toSorted(),
  );
  expect(tally).toMatchObject({ read: 10, stored: 10, failed: 0, settled: 10, position: 300 });
  expect(importer.settledUpTo).toBe(10);
  expect(importer.unsettled).toBe(0);
});

test('the importer reaches its concurrency limit and never exceeds it', async () => {
  let running = 0;
  let most = 0;
  const { importer } = setup(
    async (items) => {
      most = Math.max(most, ++running);
      await new Promise<void>((resolve) => setImmediate(resolve));
      running--;
      return items.map(() => 'stored');
    },
    { concurrency: 3 },
  );
  await importer.run(chunksOf(numbers(1, 50).map((n) => record(n))));
  expect(most).toBe(3);
});

test('malformed and refused records fail alone, and a transient failure is retried with the same idempotency key', async () => {
  const sentKeys: string[] = [];
  const { importer, tally, failed } = setup(([item]) => {
    if (item?.record.key === 'k3') return Promise.resolve([problem(413, 'value_too_large')]);
    if (item?.record.key === 'k4') {
      sentKeys.push(...item.idempotencyKeys);
      if (sentKeys.length < 4)
        return Promise.resolve([sentKeys.length < 3 ? problem(503, 'overloaded') : problem(500, 'internal')]);
    }
    return Promise.resolve(['stored']);
  });
  const ending = await importer.run(chunksOf([record(1), malformed(2), record(3), record(4), record(5)]));
  expect(ending.kind).toBe('finished');
  expect(failed).toEqual([
    [2, 'malformed'],
    [3, 'value_too_large'],
  ]);
  expect(tally).toMatchObject({ stored: 3, failed: 2, retries: 3 });
  expect(Object.fromEntries(tally.errors)).toEqual({ value_too_large: 1, overloaded: 2, internal: 1 });
  expect(Object.fromEntries(tally.failures)).toEqual({ malformed: 1, value_too_large: 1 });
  expect(new Set(sentKeys).size).toBe(1);
  expect(importer.settledUpTo).toBe(5);
  expect(importer.unsettled).toBe(0);
});

test('the importer resends only the records of a batch that failed transiently', async () => {
  const requests: string[][] = [];
  const { importer, tally, failed } = setup(
    (items) => {
      requests.push(items.map((item) => item.record.key));
      return Promise.resolve(
        items.map((item) => {
          if (item.record.key === 'k2') return problem(413, 'value_too_large');
          return item.record.key === 'k3' && requests.length === 1 ? problem(503, 'overloaded') : 'stored';
        }),
      );
    },
    { batch: 4 },
  );
  await importer.run(chunksOf(numbers(1, 6).map((n) => record(n))));
  expect(requests[0]).toEqual(['k1', 'k2', 'k3', 'k4']);
  expect(requests.slice(1).map(String).toSorted()).toEqual(['k3', 'k5,k6']);
  expect(failed).toEqual([[2, 'value_too_large']]);
  expect(tally).toMatchObject({ stored: 5, failed: 1, retries: 1 });
});

test('the importer resends a whole batch whose request failed', async () => {
  let calls = 0;
  const { importer, tally } = setup(
    (items) =>
      ++calls === 1
        ? Promise.reject(new CircletError('gone', { code: 'unreachable', retryable: true, outcome: 'none' }))
        : stored(items),
    { batch: 3 },
  );
  await importer.run(chunksOf(numbers(1, 3).map((n) => record(n))));
  expect(calls).toBe(2);
  expect(tally.stored).toBe(3);
  expect(tally.retries).toBe(3);
});

test('equal records are distinct writes, and the importer counts repeated keys', async () => {
  const sentKeys: string[] = [];
  const { importer, tally } = setup((items) => {
    sentKeys.push(...items.flatMap((item) => item.idempotencyKeys));
    return stored(items);
  });
  await importer.run(
    chunksOf([
      record(1, 'k', 'same'),
      record(2, 'k', 'same'),
      record(3, 'k', 'other'),
      record(4, 'l', 'same'),
    ]),
  );
  expect(new Set(sentKeys).size).toBe(4);
  expect(tally.repeatedKeys).toBe(2);
});

/** Imports with `skip`, and returns the last idempotency key sent and the number of records sent. */
async function sentAfter(skip: number): Promise<[string | undefined, number]> {
  const sentKeys: string[] = [];
  const { importer, tally } = setup(
    (items: readonly Item[]) => {
      sentKeys.push(...items.flatMap((item) => item.idempotencyKeys));
      return stored(items);
    },
    { skip },
  );
  await importer.run(chunksOf([record(1, 'k', 'same'), malformed(2), record(3, 'k', 'same')]));
  expect(tally.settled).toBe(3);
  expect(tally.skipped).toEqual(skip);
  expect(tally.failed).toEqual(skip === 0 ? 1 : 0);
  return [sentKeys.at(-1), sentKeys.length];
}

test('skipped records are not sent, and later records keep their idempotency keys', async () => {
  const [all] = await sentAfter(0);
  expect(await sentAfter(2)).toEqual([all, 1]);
});

test('an import ends early when the cluster accepts nothing for a whole retry period', async () => {
  const { importer, tally } = setup(() =>
    Promise.reject(new CircletError('gone', { code: 'unreachable', retryable: true, outcome: 'none' })),
  );
  const ending = await importer.run(chunksOf(numbers(1, 10_000).map((n) => record(n))));
  expect(ending).toMatchObject({ kind: 'unavailable', error: { code: 'unreachable' } });
  expect(tally.read).toBeLessThan(20);
  expect(tally.failed).toBeGreaterThan(0);
});

test('an import finishes normally when its last record exhausts its retries', async () => {
  const { importer, tally } = setup(() => Promise.resolve([problem(503, 'quorum_unavailable')]));
  expect(await importer.run(chunksOf([record(1)]))).toEqual({ kind: 'finished' });
  expect(tally.failed).toBe(1);
});

test('one record that exhausts its retries does not end an import that is making progress', async () => {
  const { importer, tally } = setup(([item]) =>
    Promise.resolve([item?.record.key === 'k1' ? problem(503, 'quorum_unavailable') : 'stored']),
  );
  async function* waiting(): AsyncGenerator<Chunk> {
    yield* chunksOf(numbers(1, 50).map((n) => record(n)));
    await expect.poll(() => tally.failed).toBe(1);
    yield* chunksOf(numbers(51, 100).map((n) => record(n)));
  }
  const ending = await importer.run(waiting());
  expect(ending.kind).toBe('finished');
  expect(tally).toMatchObject({ stored: 99, failed: 1 });
});

test.each([
  problem(400, 'invalid_parameter'),
  problem(401, 'unauthorized'),
  problem(404, 'http_404'),
  new CircletError('html', { code: 'unexpected_response', retryable: false, outcome: 'unknown' }),
])('the error $code affects all records and ends the import', async (refusal) => {
  const { importer, tally } = setup((items) => Promise.resolve(items.map(() => refusal)));
  const ending = await importer.run(chunksOf(numbers(1, 1_000).map((n) => record(n))));
  expect(ending).toEqual({ kind: 'refused', error: refusal });
  expect(tally.failed).toBe(0);
  expect(importer.settledUpTo).toBe(0);
});

test('a stopped import counts its requests in flight and starts no new one', async () => {
  const responders: (() => void)[] = [];
  let calls = 0;
  const { importer, tally, stop } = setup(async (items) => {
    calls++;
    await new Promise<void>((resolve) => responders.push(resolve));
    return items.map(() => 'stored');
  });
  const running = importer.run(chunksOf(numbers(1, 100).map((n) => record(n))));
  await expect.poll(() => calls).toBe(4);
  // The second request completes before the stop, the others after it.
  responders[1]?.();
  await expect.poll(() => calls).toBe(5);
  stop.abort();
  for (const respond of responders.slice(1)) respond();
  responders[0]?.();
  expect(await running).toEqual({ kind: 'stopped' });
  expect(calls).toBe(5);
  expect(tally.stored).toBe(5);
  expect(importer.settledUpTo).toBe(5);
});

test('a record that awaits a retry when the import stops is neither stored nor failed', async () => {
  let calls = 0;
  const { importer, tally, failed, stop } = setup(([item]) => {
    calls++;
    if (calls === 40) stop.abort();
    return Promise.resolve([item?.record.key === 'k3' ? problem(503, 'overloaded') : 'stored']);
  });
  const ending = await importer.run(chunksOf(numbers(1, 100).map((n) => record(n))));
  expect(ending.kind).toBe('stopped');
  expect(failed).toEqual([]);
  expect(importer.settledUpTo).toBe(2);
  expect(importer.unsettled).toBe(1);
  expect(tally.read).toBeLessThan(100);
});

async function* broken(): AsyncGenerator<Chunk> {
  yield* chunksOf([record(1), record(2)]);
  throw new Error('disk gone');
}

test('an input error is thrown only after the requests in flight are counted', async () => {
  const { importer, tally } = setup(async (items) => {
    await new Promise<void>((resolve) => setImmediate(resolve));
    return items.map(() => 'stored');
  });
  await expect(importer.run(broken())).rejects.toThrow('disk gone');
  expect(tally.stored).toBe(2);
});

/** The record numbers of each request of an import with the default batches, in the order in which they were sent. */
async function autoUnitsOf(...chunks: AnyRecord[][]): Promise<number[][]> {
  const units: number[][] = [];
  const send: Send = async (items) => {
    units.push(items.map((item) => item.record.number));
    await new Promise((resolve) => setTimeout(resolve, 10));
    return await stored(items);
  };
  const auto = new AutoBatching();
  await setup(send, { auto, batch: auto.records, concurrency: 64, inOrder: true }).importer.run(
    chunksOf(...chunks),
  );
  return units;
}

test('a default batch does not wait for the next chunk of the input', async () => {
  expect(await autoUnitsOf([record(1), record(2)], [record(3)])).toEqual([[1, 2], [3]]);
});

test('a default batch holds records of one bucket', async () => {
  const records = ['a', 'a', 'b'].map((bucket, i) => ({ ...record(i + 1), bucket }));
  expect(await autoUnitsOf(records)).toEqual([[1, 2], [3]]);
});

test('a repeated key waits for its earlier record, and holds up no default batch', async () => {
  const records = [record(1, 'a'), record(2, 'a'), record(3), record(4)];
  expect(await autoUnitsOf(records)).toEqual([[1], [3, 4], [2]]);
});
