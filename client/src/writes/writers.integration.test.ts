import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { describe, expect, it } from 'vitest';
import { newBucket } from '../../testing/helpers.ts';
import { connect, type Transport } from '../index.ts';
import { nodeTransport } from '../transport/node-transport.ts';
import { Writers } from './writers.ts';

const { url } = await clusterForFile();

describe('sequence numbers', () => {
  it('sequence numbers never repeat for a key, even after its counter was dropped', () => {
    const writers = new Writers(2);
    const highest = new Map<string, number>();
    for (const key of 'aaaaabcabbbbbbbbcadacbd') {
      const lease = writers.lease(key);
      lease.release();
      expect(lease.sequence).toBeGreaterThan(highest.get(key) ?? 0);
      highest.set(key, lease.sequence);
    }
  });

  it('a second write of a key in flight gets another writer', () => {
    const writers = new Writers(10);
    const first = writers.lease('k');
    expect(writers.lease('k').idempotencyKey).not.toBe(first.idempotencyKey);
    first.release();
    expect(writers.lease('k')).toMatchObject({ idempotencyKey: first.idempotencyKey, sequence: 2 });
  });

  it('sequence numbers stay consecutive under one writer over 200 rewrites of four keys by short-lived clients', async () => {
    const name = newBucket();
    const writers = new Set<string | undefined>();
    const sequences = new Map<string, number[]>();
    const real = nodeTransport() as Transport;
    const transport: Transport = {
      send(request) {
        const { method, path, headers } = request;
        if (method === 'PUT') {
          writers.add(headers['idempotency-key']);
          sequences.set(path, [...(sequences.get(path) ?? []), Number(headers['circlet-sequence'])]);
        }
        return real.send(request);
      },
    };
    const keys = ['a', 'b', 'c', 'd'];
    const rewrite = async (rounds: number) => {
      for (let round = 0; round < rounds; round++) {
        const numbers = connect({ url, transport, autoBatch: false }).bucket<number>(name);
        await Promise.all(keys.map((key) => numbers.update(key, (n = 0) => n + 1)));
      }
      return (await connect({ url }).raw.get(name, 'a')).context?.length ?? 0;
    };
    const early = await rewrite(10);
    const late = await rewrite(40);
    expect([...(await connect({ url }).bucket(name).getMany(keys)).values()]).toEqual([50, 50, 50, 50]);
    expect(writers.size).toBe(1);
    for (const numbers of sequences.values())
      expect(numbers).toEqual(Array.from({ length: 50 }, (_, i) => i + 1));
    // The context carries what the key remembers of past writes.
    expect(late).toBeLessThan(early + 64);
  });
});
