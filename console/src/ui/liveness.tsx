import type { VNode } from 'preact';
import { Badge } from './parts.tsx';

interface NodeHealth {
  readonly status: string;
  readonly ready?: boolean | null | undefined;
  readonly slow?: object | undefined;
}

export const isNotReady = ({ status, ready }: NodeHealth): boolean => status !== 'alive' && ready === false;

export const isWell = ({ status, slow }: NodeHealth): boolean => status === 'alive' && slow === undefined;

/** How a node answers, in the same word on every page. */
export function Liveness({ node }: { readonly node: NodeHealth }): VNode {
  if (isWell(node)) return <Badge tone="good">alive</Badge>;
  if (node.status === 'alive') return <Badge tone="warn">slow</Badge>;
  if (isNotReady(node)) return <Badge tone="warn">not ready</Badge>;
  return <Badge tone={node.status === 'down' ? 'bad' : 'warn'}>{node.status}</Badge>;
}
