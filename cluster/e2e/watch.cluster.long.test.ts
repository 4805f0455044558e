import { CircletError, connect } from '@circlet/client/index.ts';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { failureOf } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { freeze, kill } from '../testing/process-faults.ts';
import { until, untilSucceeds } from '../testing/until.ts';

const VICTIMS = ['storage-0', 'storage-1', 'storage-2', 'coordinator-0', 'coordinator-1', 'nats-0'];
const WRITERS = 2;
/** Covers a client that has to notice a frozen coordinator by its silence. */
const CATCH_UP_MS = 60_000;

let cluster: LocalCluster;

beforeAll(async () => {
  cluster = await startLocalCluster({ storage: 3, coordinators: 2, nats: 3 });
});
afterAll(() => cluster.down());

interface Writable {
  set(key: string, value: number): Promise<unknown>;
  delete(key: string): Promise<unknown>;
}

/**
 * Writers that each create a key, overwrite an earlier one, and delete some. They never return to a key after
 * that, so a change that a mirror misses stays missed.
 */
function startWriters(buckets: readonly Writable[]) {
  const over = new AbortController();
  const writers = buckets.flatMap((bucket) =>
    Array.from({ length: WRITERS }, (_, id) => ({ bucket, id, done: 0 })),
  );
  const finished = Promise.all(
    writers.map(async (writer) => {
      const { bucket, id } = writer;
      for (let i = 0; !over.signal.aborted; i++) {
        const earlier = `in/${id}-${i - 10}`;
        const failures = await Promise.all([
          failureOf(bucket.set(`in/${id}-${i}`, i)),
          failureOf(i % 4 === 0 ? bucket.set(earlier, -i) : bucket.delete(earlier)),
        ]);
        if (!failures.some((failure) => failure instanceof CircletError)) writer.done++;
      }
    }),
  );
  onTestFinished(() => over.abort());
  return {
    untilEachSucceeds: async (when: string) => {
      const goals = writers.map((writer) => ({ writer, goal: writer.done + 20 }));
      const isMet = async () => goals.every(({ writer, goal }) => writer.done >= goal);
      await Promise.race([finished, until(`every writer succeeds ${when}`, isMet, CATCH_UP_MS)]);
    },
    stop: async () => {
      over.abort();
      await finished;
    },
  };
}

// @rule 34
it('a mirror equals a strict listing after storage nodes, coordinators and NATS are killed and frozen', {
  timeout: 600_000,
}, async () => {
  const client = connect({ url: cluster.urls });
  onTestFinished(() => client.close());
  // A retried write can leave siblings.
  const ordinary = client.bucket<number>('mirrored', {
    merge: (values) => Math.min(...values),
    timeoutMs: 1_000,
  });
  const atomic = client.atomic<number>('mirrored', { timeoutMs: 1_000 });
  const prefix = 'in/';
  await Promise.all([ordinary.set('outside', 0), atomic.set('outside', 0)]);
  const kinds = [
    {
      bucket: ordinary,
      mirror: await ordinary.mirror({ prefix }),
      list: () => ordinary.entries({ prefix, r: 'all' }),
    },
    { bucket: atomic, mirror: await atomic.mirror({ prefix }), list: () => atomic.entries({ prefix }) },
  ];
  const load = startWriters([ordinary, atomic]);
  await load.untilEachSucceeds('at first');
  let marks = 0;
  for (const fault of [kill, freeze]) {
    for (const victim of VICTIMS) {
      const end = await fault(cluster, victim);
      await load.untilEachSucceeds(`without ${victim}`);
      const mark = `in/mark-${++marks}`;
      for (const { bucket } of kinds)
        await untilSucceeds(`${mark} is written`, () => bucket.set(mark, marks));
      await until(
        `the mirrors follow without ${victim}`,
        async () => kinds.every(({ mirror }) => mirror.has(mark)),
        CATCH_UP_MS,
      );
      await end();
    }
  }
  await load.stop();

  for (const { mirror, list } of kinds) {
    const differences = async () => {
      const listed = new Map(await Array.fromAsync(list()));
      return [...new Set([...listed.keys(), ...mirror.keys()])].filter(
        (key) => listed.get(key) !== mirror.get(key),
      );
    };
    await expect.poll(differences, { timeout: CATCH_UP_MS, interval: 500 }).toEqual([]);
    await expect.poll(() => mirror.current, { timeout: CATCH_UP_MS }).toBe(true);
    expect(mirror.size).toBeGreaterThan(5 * WRITERS * marks);
    expect(mirror.errors.size).toBe(0);
  }
});
