import type { VNode } from 'preact';
import { isNotReady, isWell, type NodeHealth } from './node-health.ts';
import { Badge } from './parts.tsx';

/** How a node answers, in the same word on every page. */
export function Liveness({ node }: { readonly node: NodeHealth }): VNode {
  if (isWell(node)) return <Badge tone="good">alive</Badge>;
  if (node.status === 'alive') return <Badge tone="warn">slow</Badge>;
  if (isNotReady(node)) return <Badge tone="warn">not ready</Badge>;
  return <Badge tone={node.status === 'down' ? 'bad' : 'warn'}>{node.status}</Badge>;
}
