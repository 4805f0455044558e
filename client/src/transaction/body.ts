import { fromUtf8, toBase64, toUtf8 } from '../bytes.ts';
import { ttlOf } from './expiry.ts';
import type { Check, Operation } from './plan.ts';

/** Reads the default TTL of a bucket. */
type BucketTtl = (bucket: string) => Promise<number | undefined>;

/** The body of `POST /v1/transaction`. */
export async function bodyOf(operations: readonly Operation[], read: BucketTtl): Promise<Uint8Array> {
  const ttls = new Map<string, number | undefined>();
  const bucketTtl: BucketTtl = async (bucket) => {
    if (!ttls.has(bucket)) ttls.set(bucket, await read(bucket));
    return ttls.get(bucket);
  };
  const list = [];
  for (const operation of operations) list.push(await jsonOf(operation, bucketTtl));
  return toUtf8(`{"operations":[${list.join(',')}]}`);
}

async function jsonOf({ at, check, write }: Operation, bucketTtl: BucketTtl): Promise<string> {
  const { bucket, key } = at;
  const head = { op: write?.op ?? 'check', bucket, key, ...(check && conditionOf(check)) };
  if (write === undefined || write.op === 'delete') return JSON.stringify(head);
  const ttl = await ttlOf(write.op, write.expiry, check?.exists, () => bucketTtl(bucket));
  if (write.op === 'patch') {
    const lists = write.patches.map((patch) =>
      fromUtf8(patch())?.slice('{"operations":['.length, -']}'.length),
    );
    return `${JSON.stringify({ ...head, ...ttl }).slice(0, -1)},"operations":[${lists.join(',')}]}`;
  }
  const source = write.followsDelete ? undefined : check?.source;
  const { contentType = write.target.codec.contentType, meta } = source ?? {};
  return JSON.stringify({ ...head, ...ttl, contentType, meta, valueBase64: toBase64(write.value()) });
}

function conditionOf({ exists, etag, revision, lockToken }: Check): Record<string, string> {
  if (lockToken !== undefined) return { ifLockToken: `${lockToken}` };
  if (etag !== undefined) return { ifMatch: etag };
  if (revision !== undefined) return { ifRevision: `${revision}` };
  return exists ? { ifMatch: '*' } : { ifNoneMatch: '*' };
}
