import type { CallerAccess } from '@circlet/shared/api/access.ts';
import type { RawClient } from '@circlet/client/index.ts';
import { jsonOf } from '@circlet/client/responses.ts';

type Right = CallerAccess['grants'][number]['may'][number];

/** Returns a function that gives the buckets on which the token has a right. A trailing `*` matches any suffix. */
export async function grantedBuckets(client: RawClient): Promise<(right: Right) => string[]> {
  const { grants } = jsonOf(await client.request({ path: '/v1/access' }), {
    grants: [{ buckets: ['string'], may: ['string'] }],
  }) as CallerAccess;
  return (right) => grants.flatMap(({ buckets, may }) => (may.includes(right) ? buckets : []));
}
