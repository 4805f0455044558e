import { DEMO_BUCKET, DEMO_CART, DEMO_COUNTERS, type DevCopy } from '@circlet/shared/api/dev.ts';
import { partOf } from '@circlet/coordinator/service/representation.ts';
import type { ClusterView } from '@circlet/coordinator/service/port.ts';
import { covers, emptyHistory } from '@circlet/shared/causality/history.ts';
import { emptyState, liveSiblings } from '@circlet/shared/causality/key-state.ts';
import { fullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { StoragePod, StoredCopy } from '@circlet/storage/pod.ts';

/** What one store has of the demo keys. */
export type Holdings = ReadonlyMap<string, StoredCopy | undefined>;

const KEYS = [...DEMO_COUNTERS, DEMO_CART].map((name) => {
  const key = fullKey(Buffer.from(DEMO_BUCKET), Buffer.from(name));
  return { name, key, position: positionOf(key) };
});

const SIBLINGS_SHOWN = 8;
const BYTES_SHOWN = 40;

/** Reads the store directly: a read through the coordinator would repair the differences that it should show. */
export function holdingsOf(pod: Pick<StoragePod, 'peek'>): Holdings {
  return new Map(KEYS.map(({ name, key }) => [name, pod.peek(key)]));
}

/** Describes one replica's copies, compared with `all` replicas' holdings. */
export function copiesOf(
  replica: string,
  own: Holdings,
  all: readonly Holdings[],
  cluster: ClusterView,
): Record<string, DevCopy> {
  const copies: Record<string, DevCopy> = {};
  for (const { name, position } of KEYS) {
    const owners = cluster.ring ? cluster.preferences(vnodeOf(position, cluster.ring.vnodes)).owners : [];
    if (own.get(name) === undefined && !owners.includes(replica)) continue;
    const { state = emptyState, isHint = false } = own.get(name) ?? {};
    const ahead = all
      .map((other) => other.get(name)?.state.history ?? emptyHistory)
      .filter((history) => !covers(state.history, history));
    const values = liveSiblings(state)
      .slice(0, SIBLINGS_SHOWN)
      .map((sibling) =>
        new TextDecoder().decode(partOf(sibling, '', Date.now()).value.subarray(0, BYTES_SHOWN)),
      );
    const isDiverged = ahead.some((history) => !covers(history, state.history));
    copies[name] = { isHint, isStale: ahead.length > 0, isDiverged, values };
  }
  return copies;
}
