import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { ClusterEvent } from '@circlet/shared/protocol/operator-node/diagnostics.ts';

const TEXTS: Readonly<Record<string, string>> = {
  store_missing: 'found its files deleted or replaced, and refuses writes.',
  store_found: 'has its files again.',
};

/**
 * Returns the cluster event for an engine's log entry, if it has one. A heartbeat says only that a node is read-only,
 * so `circlet status` and the console tell missing files from a full disk by these events.
 */
export function storeEventOf(node: string, { event }: LogEvent, atMs: number): ClusterEvent | undefined {
  const text = TEXTS[event];
  return text === undefined
    ? undefined
    : { atMs, topic: 'store', process: node, kind: event, text: `${node} ${text}` };
}
