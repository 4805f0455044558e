import type { VNode } from 'preact';
import { PageHeader } from '../ui/parts.tsx';

export function OverviewPage(): VNode {
  return <PageHeader title="Overview" />;
}
