import type { Usage } from '@circlet/client/index.ts';
import { useSession } from '../shell/session.ts';
import { type Load, useLoad } from '../ui/load.ts';

export const ESTIMATES = 'Counts and sizes are estimates, which can lag behind writes and expiries.';

/** The live keys and bytes of each bucket that the token may see. */
export function useUsage(): Load<Usage> {
  const { circlet } = useSession();
  return useLoad((signal) => circlet.raw.usage({ signal }), [circlet], { everyMs: 5_000 });
}
