import {
  CONSOLE_TRACE_PREFIX,
  type TraceDetail,
  type TraceList,
  type TraceSpan,
  type TraceSummary,
} from '@circlet/api/dev.ts';
import type { TraceStore } from './trace-store.ts';

const LISTED_MAX = 100;

/**
 * Returns the newest traces that match every word of `query`. A word matches the beginning of the id or the
 * status, or a part of a bucket's or a span's name.
 */
export function searchTraces(store: TraceStore, query: string, withConsole = false): TraceList {
  const words = query.toLowerCase().split(' ');
  const matches = store.all().flatMap((spans) => {
    const summary = summaryOf(spans);
    if (summary === null || (!withConsole && summary.id.startsWith(CONSOLE_TRACE_PREFIX))) return [];
    const names = [...summary.buckets, ...spans.map(({ name }) => name)].map((name) => name.toLowerCase());
    const isMatch = (word: string): boolean =>
      summary.id.startsWith(word) ||
      String(summary.status ?? '').startsWith(word) ||
      names.some((name) => name.includes(word));
    return words.every(isMatch) ? [summary] : [];
  });
  const traces = matches.toSorted((a, b) => b.startMs - a.startMs).slice(0, LISTED_MAX);
  return { traces, omitted: matches.length - traces.length };
}

export function traceDetail(store: TraceStore, id: string): TraceDetail {
  const spans = store.trace(id);
  const isEffect = ({ links, attributes }: TraceSpan) =>
    links.includes(id) || attributes['circlet.cause.trace_id'] === id;
  const effects = store.all().flatMap((other) => (other.some(isEffect) ? (summaryOf(other) ?? []) : []));
  return { summary: summaryOf(spans), spans, effects };
}

function summaryOf(spans: readonly TraceSpan[]): TraceSummary | null {
  // The root has a parent too if the client sent a `traceparent`.
  const ids = new Set(spans.map(({ spanId }) => spanId));
  const byStart = spans.toSorted((a, b) => a.startMs - b.startMs);
  const root = byStart.find(({ parentSpanId = '' }) => !ids.has(parentSpanId)) ?? byStart[0];
  if (root === undefined) return null;
  const status = root.attributes['http.response.status_code'];
  const buckets = root.attributes['circlet.buckets'];
  return {
    id: root.traceId,
    name: root.name,
    buckets: Array.isArray(buckets) ? buckets.map(String) : [],
    startMs: root.startMs,
    durationMs: root.endMs - root.startMs,
    status: typeof status === 'number' ? status : null,
    spans: spans.length,
    failedSpans: spans.filter(({ error }) => error !== undefined).length,
    hasHint: spans.some(({ attributes }) => attributes['circlet.hint'] === true),
  };
}
