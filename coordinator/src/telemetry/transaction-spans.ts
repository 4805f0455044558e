import { addEvent, type Span, toWireIds } from '@circlet/otel/traces/span.ts';
import type { AttemptReport } from '../core/transactions/contract.ts';

const TRACE_ID_BYTES = 16;
const SHOWN_MAX = 32;

/** Returns the ids that a sampled transaction leaves in its intents, for those that it holds up. */
export function traceOf(span: Span): string {
  const { traceId, spanId } = toWireIds(span);
  return traceId + spanId;
}

/**
 * Marks the end of each attempt on the request's span. It links that span to the transactions that were in its way, and to the
 * leader of its group, whose trace has the steps.
 */
export function addAttempts(span: Span, attempts: readonly AttemptReport[], beganMs: number): void {
  span.attributes['circlet.transaction.attempts'] = attempts.length;
  for (const { outcome, afterMs, tookMs } of attempts.slice(-SHOWN_MAX))
    addEvent(span, `attempt ${outcome}`, undefined, beganMs + afterMs + tookMs);
  const group = attempts.at(-1)?.group;
  if (group !== undefined) span.attributes['circlet.transaction.group.size'] = group.size;
  const linked = new Set(attempts.flatMap(({ blocked }) => blocked.map(({ trace }) => trace)));
  if (group !== undefined && group.trace !== traceOf(span)) linked.add(group.trace);
  linked.delete('');
  if (linked.size === 0) return;
  span.links = [...linked].slice(-SHOWN_MAX).map((trace) => {
    const hex = Buffer.from(trace, 'latin1').toString('hex');
    return { traceId: hex.slice(0, 2 * TRACE_ID_BYTES), spanId: hex.slice(2 * TRACE_ID_BYTES) };
  });
}
