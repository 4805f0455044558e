import type { EventList } from './diagnostics.ts';

/** Finds the nodes whose files were deleted or replaced, for `circlet status` and the console. */

interface Node {
  readonly name: string;
  readonly diskFull?: true | undefined;
  readonly obstacle?: string | undefined;
}

export type WithStore<N extends Node> = Omit<N, 'obstacle'> & Node & { readonly storeMissing?: true };

export const MISSING_STORE_ADVICE =
  'Such a node refuses writes, and loses its data if it stops. Do not restart it: follow "Deleted files" in docs/operations/recovery.md.';

const KINDS = new Set(['store_missing', 'store_found', 'node_started']);

/** A coordinator reports every read-only node as `diskFull`. The node's newest event tells whether that is the cause. */
export function withMissingStores<N extends Node>(
  nodes: readonly N[],
  events: EventList['events'] = [],
): WithStore<N>[] {
  return nodes.map((node) => {
    const newest = events.find(({ process, kind }) => process === node.name && KINDS.has(kind));
    if (node.diskFull !== true || newest?.kind !== 'store_missing') return node;
    // The failed commit also restarts the node's machine, which is then not ready for a moment.
    const isCause = node.obstacle === 'disk_full' || node.obstacle === 'not_ready';
    const obstacle = isCause ? 'store_missing' : node.obstacle;
    return { ...node, diskFull: undefined, storeMissing: true, obstacle };
  });
}
