import type { AtomicObject } from '@circlet/shared/api/atomic.ts';
import { ATOMIC_PREFIX } from '@circlet/shared/api/codes.ts';
import type { AtomicPart, AtomicService } from '../../service/atomic-service.ts';
import type { KeySpace } from '../kv/key-space.ts';
import { base64 } from '../kv/sibling-json.ts';
import { expiryFields } from '../kv/value-headers.ts';
import { isoDate } from '../parse/http-date.ts';
import { atomicBucketOf } from '../parse/key-path.ts';
import { atomicListParams } from '../parse/quorum-params.ts';

/** The atomic keys, for `GET /v1/atomic/{bucket}`. */
export function atomicKeySpace(service: AtomicService): KeySpace {
  return {
    prefix: ATOMIC_PREFIX,
    storedBucket: atomicBucketOf,
    params: atomicListParams,
    read: async (key, { timeoutMs }, client) => {
      const result = await service.get({ client, key, timeoutMs });
      return result.kind === 'found' ? { kind: 'found', json: () => atomicJson(result.part) } : result;
    },
  };
}

export function atomicJson(part: AtomicPart): Omit<AtomicObject, 'key'> {
  const { etag, revision, contentType, writtenAtMs, meta, value } = part;
  return {
    status: 200,
    etag,
    revision,
    contentType,
    lastModified: isoDate(writtenAtMs),
    meta: Object.fromEntries(meta),
    ...expiryFields(part),
    valueBase64: base64(value),
  };
}
