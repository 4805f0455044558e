import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { describe, expect, it } from 'vitest';
import { failureOf, newBucket, range, union } from '../testing/helpers.ts';
import { type BatchError, connect } from './index.ts';

const { url } = await clusterForFile();
const circlet = connect({ url });
const { raw } = circlet;

describe('a key with more siblings than one response holds', () => {
  const COUNT = 600;
  async function crowdedBucket(): Promise<string> {
    const name = newBucket();
    // Plain idempotency keys make the largest contexts.
    for (const i of range(COUNT)) await raw.put(name, 'k', `[${i}]`, { idempotencyKey: `write-${i}` });
    expect((await raw.get(name, 'k')).omitted).toBeGreaterThan(0);
    return name;
  }

  it('with more siblings than a response holds, get fails, and update merges all and calls its function once', async () => {
    const lists = circlet.bucket(await crowdedBucket(), { merge: union });
    expect((await failureOf(lists.get('k'))).code).toBe('incomplete_siblings');
    const many = (await failureOf(lists.getMany(['k']))) as BatchError;
    expect(many.errors.get('k')?.code).toBe('incomplete_siblings');
    const seen: number[][] = [];
    await lists.update('k', (list = []) => {
      seen.push(list);
      return [list.length];
    });
    expect(seen).toEqual([range(COUNT)]);
    expect(await circlet.bucket(lists.name).get('k')).toEqual([COUNT]);
  });

  it('setMany replaces more siblings than one response holds', async () => {
    const bucket = circlet.bucket(await crowdedBucket());
    await bucket.setMany([['k', 'one']]);
    expect(await bucket.get('k')).toBe('one');
  });

  it('delete removes more siblings than one response holds', async () => {
    const bucket = circlet.bucket(await crowdedBucket());
    await bucket.delete('k');
    expect(await bucket.get('k')).toBeUndefined();
  });
});

describe('calls for many keys', () => {
  it('values beyond the size limits of a request and of a response are split over several', async () => {
    const files = connect({ url, timeoutMs: 30_000, retry: false }).bucket(newBucket(), { format: 'text' });
    const entries = new Map(range(256).map((i) => [`k${i}`, `${i}`.padEnd(130_000)]));
    await files.setMany(entries);
    const read = await files.getMany(entries.keys());
    expect([...entries].filter(([key, value]) => read.get(key) !== value).length).toBe(0);
  });
});
