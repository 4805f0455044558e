import type { VNode } from 'preact';
import { PageHeader } from '../ui/parts.tsx';

export function RingPage(): VNode {
  return <PageHeader title="Ring" />;
}
