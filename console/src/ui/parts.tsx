import type { ComponentChildren, VNode } from 'preact';
import { nodeColor } from './node-color.ts';

export type Tone = 'good' | 'warn' | 'bad' | 'info' | 'plain';

interface Titled {
  readonly title: string;
  readonly children?: ComponentChildren;
}

/** The heading of a page. The children explain the page in a sentence or two. */
export function PageHeader({ title, children }: Titled): VNode {
  return (
    <div class="page-header">
      <h1>{title}</h1>
      {children && <p>{children}</p>}
    </div>
  );
}

interface CardProps extends Titled {
  readonly hint?: ComponentChildren;
  readonly actions?: ComponentChildren;
}

/** A section of a page. It is a region named by its title. */
export function Card({ title, hint, actions, children }: CardProps): VNode {
  return (
    <section class="card" aria-label={title}>
      <div class="card-head">
        <h2>{title}</h2>
        {actions && <div class="row">{actions}</div>}
        {hint && <p>{hint}</p>}
      </div>
      {children}
    </section>
  );
}

export function Notice({ tone, title, children }: Titled & { readonly tone: Tone }): VNode {
  return (
    <div class={`notice ${tone}`} role={tone === 'bad' ? 'alert' : 'status'}>
      <strong>{title}</strong> {children}
    </div>
  );
}

export function Badge({
  tone,
  children,
}: {
  readonly tone: Tone;
  readonly children: ComponentChildren;
}): VNode {
  return <span class={`badge ${tone}`}>{children}</span>;
}

/** The name of a node, after a dot in its colour. */
export function NodeName({ name }: { readonly name: string }): VNode {
  return (
    <span class="node-name">
      <span class="dot" style={{ background: nodeColor(name) }} />
      {name}
    </span>
  );
}

/** A table that scrolls sideways where it does not fit, also by keyboard. */
export function Table({
  label,
  children,
}: {
  readonly label: string;
  readonly children: ComponentChildren;
}): VNode {
  return (
    <div class="scroll" tabIndex={0}>
      <table aria-label={label}>{children}</table>
    </div>
  );
}
