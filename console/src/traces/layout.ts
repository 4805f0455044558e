import type { TraceSpan } from '@circlet/shared/api/dev.ts';

export interface Row {
  readonly span: TraceSpan;
  readonly depth: number;
}

/** Orders spans depth-first. A span whose parent is not in the trace becomes a root. */
export function rowsOf(spans: readonly TraceSpan[]): readonly Row[] {
  const known = new Set(spans.map(({ spanId }) => spanId));
  const shown = new Set<TraceSpan>();
  const from = (span: TraceSpan, depth: number): readonly Row[] => {
    // Span ids are untrusted input, so a span may be its own ancestor.
    if (shown.has(span)) return [];
    shown.add(span);
    const children = spans.filter(({ parentSpanId }) => parentSpanId === span.spanId);
    return [{ span, depth }, ...children.flatMap((child) => from(child, depth + 1))];
  };
  const roots = spans.filter(({ parentSpanId = '' }) => !known.has(parentSpanId));
  return [...roots, ...spans].flatMap((span) => from(span, 0));
}

/** The attribute `circlet.skipped` has entries such as "storage-1 silent". */
const SKIP_REASONS: Readonly<Record<string, string>> = {
  silent: 'does not answer',
  not_ready: 'not ready',
  read_only: 'takes no writes',
};

/** Returns the nodes that an operation did not ask, and which therefore have no span. */
export function skippedBy({ attributes }: TraceSpan): { readonly node: string; readonly why: string }[] {
  const skipped = attributes['circlet.skipped'];
  return (Array.isArray(skipped) ? skipped : []).map((entry) => {
    const [node = '', reason = ''] = String(entry).split(' ');
    return { node, why: SKIP_REASONS[reason] ?? reason };
  });
}

const STEPS_MAX = 5;

/** Returns round times from 0 up to `totalMs`, for the time axis. */
export function ticksOf(totalMs: number): readonly number[] {
  const unit = 10 ** Math.floor(Math.log10(totalMs / STEPS_MAX));
  const step = unit * ([1, 2, 5].find((factor) => totalMs / (factor * unit) <= STEPS_MAX) ?? 10);
  return Array.from({ length: Math.ceil(totalMs / step) }, (_, i) => i * step);
}

/** Returns the trace id in a text that is one, or that is a `traceparent` header. */
export function traceIdIn(text: string): string | undefined {
  return /^(?:[0-9a-f]{2}-)?([0-9a-f]{32})(?:-[0-9a-f]{16}-[0-9a-f]{2})?$/.exec(
    text.trim().toLowerCase(),
  )?.[1];
}
