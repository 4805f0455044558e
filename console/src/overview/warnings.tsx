import type { VNode } from 'preact';
import { Notice } from '../ui/parts.tsx';
import type { Finding } from './findings.ts';

export function Warnings({ findings }: { readonly findings: readonly Finding[] }): VNode {
  return (
    <>
      {findings.map(({ tone, title, detail }) => (
        <Notice key={title} tone={tone} title={title}>
          {detail}
        </Notice>
      ))}
    </>
  );
}
