import { proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { RandomFaults } from '@circlet/cluster/testing/random-faults.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { expect, onTestFinished } from 'vitest';
import { isTransient } from '../src/final-refusal.ts';
import { type AtomicBucket, connect, type Lock } from '../src/index.ts';
import { pause } from '../src/transport/retry.ts';
import { newBucket } from './helpers.ts';

const POLL = { interval: 20, timeout: 30_000 };

/** What the manual promises of `current`. */
const BEHIND_MS_MAX = 15_000;

/**
 * Runs long-lived calls through a faulty proxy while another client writes directly. It waits until each is right and
 * running after the faults, and returns the promises that were broken on the way.
 */
export async function runThroughFaults(url: string, seed: number, phaseMsMax: number): Promise<string[]> {
  const proxy = await proxyTo(url);
  const faults = new RandomFaults(proxy, seed);
  const random = new Prng(~seed);
  const options = {
    url: proxy.url,
    retry: { baseDelayMs: 5, maxDelayMs: phaseMsMax / 10 },
    ...(seed % 2 && { fetch }),
  };
  const [direct, proxied] = [connect({ url }), connect(options)];
  onTestFinished(() => proxied.close());
  const name = newBucket();
  const broken = new Set<string>();
  const onEnd = (what: string) => (error: unknown) => void broken.add(`${what} ended: ${String(error)}`);

  /** Each value is the time of its write. The key `clock` is written in every round. */
  const writers = [direct.bucket<number>(name), direct.atomic<number>(name)];
  const expected = new Map<string, number>();
  const write = async (key: string, kind = 'set'): Promise<void> => {
    const value = performance.now();
    for (const writer of writers)
      await (kind === 'delete'
        ? writer.delete(key)
        : writer.set(key, value, kind === 'expire' ? { ttlSeconds: 1 } : {}));
    if (kind === 'set') expected.set(key, value);
    else expected.delete(key);
  };
  await write('clock');

  const copies: { values: ReadonlyMap<string, number>; status: { readonly current: boolean } }[] = [];
  for (const handle of [proxied.bucket<number>(name), proxied.atomic<number>(name)]) {
    const mirror = await handle.mirror();
    const copy = { values: new Map<string, number>(), status: { current: false } };
    copies.push({ values: mirror, status: mirror }, copy);
    const follow = async (): Promise<void> => {
      for await (const { key, value } of handle.watch({ onStatus: (status) => (copy.status = status) })) {
        if (value === undefined) copy.values.delete(key);
        else copy.values.set(key, value);
      }
    };
    follow().catch(onEnd('a watch'));
  }
  const untilRight = () =>
    expect
      .poll(() => copies.map(({ values, status }) => [new Map(values), status.current]), POLL)
      .toEqual(copies.map(() => [expected, true]));
  await untilRight();

  const calm = new AbortController();
  let owner: Lock | undefined;
  /** Takes turns at a lock, and ends with a turn after the faults. */
  const contend = async (locks: AtomicBucket<unknown>): Promise<void> => {
    for (let isLast = false; !isLast;) {
      isLast = calm.signal.aborted;
      const lock = await locks.lock('leader', { ttlSeconds: 2 });
      if (owner?.signal.aborted === false && !lock.signal.aborted) broken.add('two clients held the lock');
      if (owner !== undefined && lock.token <= owner.token) broken.add('a fencing token did not grow');
      owner = lock;
      await pause(phaseMsMax / 10);
      // The lease ends a lock whose release the proxy has refused.
      await lock.release().catch((error: unknown) => {
        if (isLast || !isTransient(error)) throw error;
      });
    }
  };
  const contenders = [proxied, connect(options)].map((client) => client.atomic(`${name}-locks`));
  const contests = contenders.map((locks) => contend(locks).catch(onEnd('a wait for the lock')));
  void faults.run(phaseMsMax).finally(() => calm.abort());
  while (!calm.signal.aborted) {
    await write(`key-${random.u32() % 8}`, ['set', 'set', 'delete', 'expire'][random.u32() % 4]);
    await write('clock');
    for (const { values, status } of copies)
      if (status.current && (expected.get('clock') ?? 0) - (values.get('clock') ?? 0) > BEHIND_MS_MAX)
        broken.add('a copy was current while far behind');
    await pause(phaseMsMax / 100);
  }
  await Promise.all(contests);
  if (broken.size > 0) return [...broken];
  await untilRight();
  await write('clock');
  await untilRight();
  return [...broken];
}
