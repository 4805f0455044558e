/** The names and attributes of the spans of operations and replica calls, whether sampled or built from a trace buffer. */
import { addEvent, nameOf, type Span } from '@circlet/otel/traces/span.ts';
import type { Attributes } from '@opentelemetry/api';
import type { CallRecord } from '../core/rpc/trace-buffer.ts';
import type { OperationReport, ReportedNode, ResultCode } from '../core/rpc/report.ts';

export function settle(span: Span, result: ResultCode, atMs?: number): void {
  if (result === 'met') addEvent(span, 'quorum met', undefined, atMs);
  else if (result === 'degraded') addEvent(span, 'answered with fewer', undefined, atMs);
  else {
    span.attributes['circlet.outcome'] = result;
    // The other failures are no errors: enough replicas replied, and the client's request was rejected.
    if (UNMET.has(result)) span.error = 'quorum not met';
  }
}

const UNMET = new Set<ResultCode>([
  'quorum_unavailable',
  'timeout',
  'stale_replicas',
  'overloaded',
  'internal',
]);

export function operationName({ does, step }: OperationReport): string {
  return step === undefined ? does : nameOf('transaction', step.name);
}

export function quorumAttributes({
  does,
  epoch,
  vnode,
  replicas,
  quorum,
  nodes,
  step,
}: OperationReport): Attributes {
  const isRead = does === 'read';
  return {
    'circlet.transaction.attempt': step?.attempt,
    'circlet.transaction.operation': step?.operation,
    'circlet.epoch': epoch,
    'circlet.vnode': vnode,
    'circlet.quorum.n': replicas,
    'circlet.quorum.r': isRead ? quorum.r : undefined,
    'circlet.quorum.pr': isRead ? quorum.pr : undefined,
    'circlet.quorum.w': isRead ? undefined : quorum.w,
    'circlet.quorum.pw': isRead ? undefined : quorum.pw,
    'circlet.quorum.sloppy': quorum.sloppy,
    'circlet.preference_list': nodes.filter(({ role }) => role !== 'fallback').map(({ node }) => node),
  };
}

/** Names the nodes that were unusable and have no span of their own. Of several reports on one node, the last reason counts. */
export function markSkipped(
  span: Span,
  nodes: readonly ReportedNode[],
  called: ReadonlyMap<string, unknown>,
): void {
  const skipped = new Map<string, string>();
  for (const { node, skipped: why } of nodes)
    if (why !== undefined && !called.has(node)) skipped.set(node, `${node} ${why}`);
  span.attributes['circlet.skipped'] = skipped.size > 0 ? [...skipped.values()] : undefined;
}

export function callName(
  { kind, node: called, hintSlots: slots }: CallRecord,
  report: OperationReport | undefined,
): string {
  if (slots === 0) return nameOf(kind, called);
  if (report === undefined) return nameOf('hint on', called);
  // The report lists the owners first, in slot order.
  const owners = report.nodes.slice(0, report.replicas).filter((_, slot) => (slots & (1 << slot)) !== 0);
  return ['hint on', called, 'for', owners.map(({ node }) => node).join(', ')].join(' ');
}

export function markUnanswered(span: Span): void {
  span.attributes['circlet.outcome'] = 'none';
  span.error = 'no answer';
}

export function callAttributes(
  { node, kind, wanted, hintSlots, deadlineMs, sentMs }: CallRecord,
  report: OperationReport | undefined,
  attempt: number,
  isLate: boolean,
): Attributes {
  const called = report?.nodes.find((each) => each.node === node);
  return {
    'rpc.system.name': 'circlet',
    'rpc.method': kind,
    'circlet.node': node,
    'circlet.replica.role': report && (called?.role ?? 'fallback'),
    'circlet.other_zone': called?.otherZone,
    'circlet.attempt': attempt,
    'circlet.deadline': Math.round(deadlineMs - sentMs) / 1000,
    'circlet.wanted': wanted,
    'circlet.hint': hintSlots !== 0 || undefined,
    'circlet.late': isLate || undefined,
  };
}
