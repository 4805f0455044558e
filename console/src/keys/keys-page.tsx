import type { VNode } from 'preact';
import { PageHeader } from '../ui/parts.tsx';

export function KeysPage(): VNode {
  return <PageHeader title="Keys" />;
}
