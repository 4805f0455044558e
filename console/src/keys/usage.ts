import type { Usage } from '@circlet/client/index.ts';
import { useSession } from '../shell/session.ts';
import { type Load, useLoad } from '../ui/load.ts';

export const ESTIMATES = 'Counts and sizes are estimates, which can lag behind writes and expiries.';

const POLL = { everyMs: 5_000 };

/** The live keys and bytes of each bucket that the token may see. */
export function useUsage(): Load<Usage> {
  const { circlet } = useSession();
  return useLoad((signal) => circlet.raw.usage({ signal }), [circlet], POLL);
}

/** The same for one bucket, at a cost that does not grow with the others. Undefined while it is unknown or empty. */
export function useBucketUsage(bucket: string): Usage['buckets'][number] | undefined {
  const { getJson } = useSession();
  const path = `/v1/usage?bucket=${encodeURIComponent(bucket)}`;
  return useLoad((signal) => getJson<Usage>(path, signal), [getJson, path], POLL).data?.buckets[0];
}
