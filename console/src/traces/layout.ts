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
  missing: 'not connected',
  silent: 'does not answer',
  not_ready: 'not ready',
  read_only: 'takes no writes',
};

/** Returns the nodes that an operation did not ask, or that were silent when a request ended. They may have no span. */
export function absentNodesOf({ attributes }: TraceSpan): { readonly node: string; readonly why: string }[] {
  const entriesOf = (name: string): string[] => [attributes[name] ?? []].flat().map(String);
  const skipped = entriesOf('circlet.skipped').map((entry) => {
    const [node = '', reason = ''] = entry.split(' ');
    return { node, why: `not asked: ${SKIP_REASONS[reason] ?? reason}` };
  });
  return [
    ...skipped,
    ...entriesOf('circlet.silent').map((node) => ({ node, why: 'silent when the request ended' })),
  ];
}

const WAITS: Readonly<Record<string, string>> = {
  'wait for body': 'The client was still sending the request.',
  'wait for change': 'The client had asked to wait until the key changes.',
  'wait for credentials': 'The coordinator verified a JWT, and may have had to fetch its provider’s keys.',
  'wait for key': 'Other transactions of this coordinator used the same keys.',
  'wait for lock': 'The client had asked to wait until the lock is free.',
  'wait for memory': 'Other large values held the coordinator’s memory for them.',
  'wait for nodes': 'The key’s owners had a full queue.',
  'wait for properties':
    'The coordinator had to read or change the buckets’ properties first, at their own owners.',
  'wait for reconciler': 'The bucket’s reconciler merged the siblings, after those of earlier requests.',
  'wait for transaction': 'Another transaction held a key.',
};

/** Says why a request waited, if the span is a wait. */
export function reasonOf({ name }: TraceSpan): string | undefined {
  return Object.hasOwn(WAITS, name) ? WAITS[name] : undefined;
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
