import {
  CONSOLE_TRACE_PREFIX,
  type TraceDetail,
  type TraceList,
  type TraceSpan,
  type TraceSummary,
} from '@circlet/shared/api/dev.ts';
import { isRequest, problemOf, type TraceStore } from './trace-store.ts';

const LISTED_MAX = 100;

/**
 * Returns the newest traces that match every word of `query`. A word matches the beginning of the id, the
 * status or "degraded", or a part of the problem code or of a bucket's or a span's name. If a caller's trace has several requests,
 * the first that matches stands for it.
 */
export function searchTraces(store: TraceStore, query: string, withConsole = false): TraceList {
  const words = query.toLowerCase().split(' ');
  const matches = store.all().flatMap((spans) => {
    if (!withConsole && spans[0]?.traceId.startsWith(CONSOLE_TRACE_PREFIX)) return [];
    const names = [...new Set(spans.map(({ name }) => name.toLowerCase()))];
    const open = words.filter((word) => !names.some((name) => name.includes(word)));
    const root = rootsOf(spans).find((each) => open.every((word) => isMatch(each, word)));
    return summaryOf(spans, root) ?? [];
  });
  const traces = matches.toSorted((a, b) => b.startMs - a.startMs).slice(0, LISTED_MAX);
  return { traces, omitted: matches.length - traces.length };
}

export function traceDetail(store: TraceStore, id: string): TraceDetail {
  const spans = store.trace(id);
  const isEffect = ({ links, attributes }: TraceSpan) =>
    links.includes(id) || attributes['circlet.cause.trace_id'] === id;
  const effects = store
    .all()
    .flatMap((other) => (other.some(isEffect) ? (summaryOf(other, rootsOf(other)[0]) ?? []) : []));
  return { summary: summaryOf(spans, rootsOf(spans)[0]), spans, effects };
}

/** Returns the spans that can stand for a trace, by start time: its requests, or else the start of its background work. */
function rootsOf(spans: readonly TraceSpan[]): readonly TraceSpan[] {
  const byStart = spans.toSorted((a, b) => a.startMs - b.startMs);
  if (spans.some(isRequest)) return byStart.filter(isRequest);
  const ids = new Set(spans.map(({ spanId }) => spanId));
  return byStart.filter(({ parentSpanId = '' }) => !ids.has(parentSpanId));
}

function isMatch(root: TraceSpan, word: string): boolean {
  return (
    root.traceId.startsWith(word) ||
    String(statusOf(root) ?? '').startsWith(word) ||
    (problemOf(root) ?? '').includes(word) ||
    (isDegraded(root) && 'degraded'.startsWith(word)) ||
    bucketsOf(root).some((bucket) => bucket.toLowerCase().includes(word))
  );
}

const isDegraded = ({ attributes }: TraceSpan): boolean => attributes['circlet.degraded'] === true;

function statusOf({ attributes }: TraceSpan): number | null {
  const status = attributes['http.response.status_code'];
  return typeof status === 'number' ? status : null;
}

function bucketsOf({ attributes }: TraceSpan): string[] {
  const buckets = attributes['circlet.buckets'];
  return Array.isArray(buckets) ? buckets.map(String) : [];
}

function summaryOf(spans: readonly TraceSpan[], root: TraceSpan | undefined): TraceSummary | null {
  if (root === undefined) return null;
  return {
    id: root.traceId,
    name: root.name,
    buckets: bucketsOf(root),
    startMs: root.startMs,
    durationMs: root.endMs - root.startMs,
    status: statusOf(root),
    problem: problemOf(root),
    spans: spans.length,
    failedSpans: spans.filter(({ error }) => error !== undefined).length,
    hasHint: spans.some(({ attributes }) => attributes['circlet.hint'] === true),
    isDegraded: isDegraded(root),
  };
}
