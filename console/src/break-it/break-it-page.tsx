import type { VNode } from 'preact';
import { PageHeader } from '../ui/parts.tsx';

export function BreakItPage(): VNode {
  return <PageHeader title="Break it" />;
}
