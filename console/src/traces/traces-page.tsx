import type { VNode } from 'preact';
import { PageHeader } from '../ui/parts.tsx';

export function TracesPage(): VNode {
  return <PageHeader title="Traces" />;
}
