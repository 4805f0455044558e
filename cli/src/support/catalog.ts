import type { BucketInfo, RawClient } from '@circlet/client/index.ts';
import { EXIT } from '../output/exit-codes.ts';
import { explaining, Failure } from '../output/failure.ts';
import { grantedBuckets } from './grants.ts';
import type { PageReader } from './page-reader.ts';

/** All buckets of a cluster or a backup. */
export interface Catalog {
  /** Includes every bucket that has a live key. */
  readonly withData: readonly string[];
  readonly withProperties: readonly Pick<BucketInfo, 'bucket' | 'properties'>[];
}

/** Fails rather than return a catalog that may lack a bucket. */
export async function catalogOf(client: RawClient, reader: PageReader): Promise<Catalog> {
  const read = <T>(call: () => Promise<T>): Promise<T> =>
    explaining('list the buckets', reader.retrying(call));
  const granted = await read(() => grantedBuckets(client));
  if (!granted('list').includes('*') || !granted('read').includes('*')) {
    throw new Failure(
      'the token lacks "list" or "read" on all buckets (*), so --all could miss some. Use another token, or name a bucket.',
      EXIT.failure,
    );
  }
  const usage = await read(() => client.usage());
  if (!usage.complete) {
    throw new Failure(
      'too few nodes have reported their buckets, so --all could miss some. Run it again when "circlet status" shows KEYS for every node.',
      EXIT.unavailable,
    );
  }
  return {
    withData: usage.buckets.map(({ bucket }) => bucket),
    withProperties: await read(() => client.buckets()),
  };
}
