import type { BatchResult } from '@circlet/shared/api/objects.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Quorum } from '../../core/client.ts';
import type { Buckets } from '../../service/buckets/buckets.ts';
import { batchBytesMax } from '../../service/limits.ts';
import type { ObjectService } from '../../service/object-service.ts';
import type { Client } from '../../service/port.ts';
import type { Problem } from '../../service/problems.ts';
import { type ListParams, listParams } from '../parse/quorum-params.ts';
import { OBJECTS_PREFIX } from '../routes.ts';
import { valueJson } from './sibling-json.ts';

/** What a listing needs to know about one kind of key. */
export interface KeySpace {
  /** The path before the bucket name. */
  readonly prefix: string;
  /** Returns the name under which a bucket's keys are stored, or throws Refused. */
  storedBucket(bucket: Uint8Array): Uint8Array;
  params(query: string, replicas: number): ListParams;
  read(key: FullKey, quorum: Quorum, client: Client): Promise<ListedValue>;
}

export type ListedValue =
  /** The JSON is built on demand, because a page without values only needs to know that the key exists. */
  | { readonly kind: 'found'; readonly json: () => BatchResult; readonly isPartial?: true | undefined }
  | { readonly kind: 'absent' }
  | { readonly kind: 'failed'; readonly problem: Problem };

/** The keys under `/v1/kv`. */
export function objectKeySpace(service: ObjectService, buckets: Buckets): KeySpace {
  return {
    prefix: OBJECTS_PREFIX,
    storedBucket: (bucket) => bucket,
    params: listParams,
    read: async (key, quorum, client) => {
      const { reconcile } =
        buckets.cachedRulesFor(key) ?? (await buckets.rulesFor(key, 'read', quorum.timeoutMs));
      const bytesMax = batchBytesMax(reconcile);
      const result = await service.get({
        client,
        key,
        quorum,
        clientContext: undefined,
        bytesMax,
        reconcile,
      });
      if (result.kind === 'failed') return result;
      if (result.kind !== 'representation' || result.representation.status === 404) return { kind: 'absent' };
      return { kind: 'found', json: () => valueJson(result.representation), isPartial: result.isPartial };
    },
  };
}
