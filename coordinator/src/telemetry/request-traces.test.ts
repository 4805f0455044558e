import { REPLAY_OPTIONS, replay } from '@circlet/otel/traces/replay.ts';
import { Sampler } from '@circlet/otel/traces/sampler.ts';
import { begin } from '@circlet/otel/traces/span.ts';
import type { Tracer } from '@circlet/otel/traces/tracing.ts';
import { type HrTime, SpanKind } from '@opentelemetry/api';
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import type { OperationReport, SentRequest, OperationEvent } from '../core/rpc/report.ts';
import type { OutgoingRequest } from '../core/rpc/operation.ts';
import { RequestTraces } from './request-traces.ts';
import { addAttempts, traceOf } from './transaction-spans.ts';

const exporter = new InMemorySpanExporter();
const provider = new TracerProvider({
  ...REPLAY_OPTIONS,
  spanProcessors: [new SimpleSpanProcessor({ exporter })],
});
const tracer: Tracer = {
  sampler: new Sampler({}),
  end: (span) => replay(provider.getTracer('test'), span, performance.timeOrigin),
};
let traces: RequestTraces;
const parent = begin('PUT', SpanKind.SERVER, { traceId: 'f'.repeat(32) }, {});

beforeEach(() => {
  exporter.reset();
  traces = new RequestTraces(tracer);
  traces.follow(1, parent);
});

const report: OperationReport = {
  does: 'read',
  epoch: 1,
  vnode: 2,
  replicas: 3,
  quorum: { r: 2, withoutOwners: 'fail', w: 2, pr: 0, pw: 0, sloppy: true, timeoutMs: 100 },
  nodes: [
    { node: 'a', role: 'owner', skipped: undefined },
    { node: 'b', role: 'owner', skipped: 'missing' },
    { node: 'c', role: 'fallback', skipped: undefined },
  ],
  calls: [],
  repairs: [],
};

const read: OutgoingRequest = { kind: 'read', key: new Uint8Array(1), want: 'state' };
const merge: OutgoingRequest = {
  kind: 'merge',
  key: new Uint8Array(1),
  hintSlots: 0,
  singleAttempt: [],
  clearsSuspect: false,
  requires: [],
  state: new Uint8Array(0),
};

function sentRequest(
  id: number,
  node: string,
  request: OutgoingRequest,
  outcome?: SentRequest['outcome'],
): SentRequest {
  return { id, node, request, deadlineMs: 100, sentMs: 0, repliedMs: undefined, outcome };
}

type TraceEvent = OperationEvent extends infer S
  ? S extends OperationEvent
    ? Omit<S, 'kind' | 'operation'>
    : never
  : never;
const emit = (event: TraceEvent) => traces.onEvent(1, { kind: 'operationEvent', operation: 9, ...event });

const spans = () =>
  exporter.getFinishedSpans().map(({ name, attributes, parentSpanContext, links, status }) => ({
    name,
    attributes,
    parent: parentSpanContext?.spanId,
    links: links.map((link) => link.context.spanId),
    status: status.message,
  }));

describe('request traces', () => {
  it('an operation’s span is a child of the server span, and each replica request carries its own span id', () => {
    emit({ type: 'begun', report });
    emit({ type: 'sent', sent: sentRequest(5, 'a', read) });
    const traceHeader = traces.traceFor({ kind: 'heartbeat', id: 5, sentMs: 0 });
    expect(traceHeader).toMatchObject({ kind: 'traced' });
    expect(traceHeader?.traceId).toHaveLength(16);
    // Only once: a resent message gets a span of its own.
    expect(traces.traceFor({ kind: 'heartbeat', id: 5, sentMs: 0 })).toBeUndefined();
    emit({ type: 'replied', sent: sentRequest(5, 'a', read, 'busy') });
    emit({ type: 'settled', result: 'met', nodes: [] });
    emit({ type: 'over' });
    const [call, operation] = spans();
    expect(operation).toMatchObject({ name: 'read', parent: parent.spanId });
    expect(operation?.attributes).toMatchObject({
      'circlet.preference_list': ['a', 'b'],
      'circlet.skipped': ['b missing'],
    });
    expect(call).toMatchObject({ name: 'read a', status: 'busy' });
    expect(call?.attributes).toMatchObject({ 'circlet.replica.role': 'owner', 'circlet.outcome': 'busy' });
  });

  it('a failed operation names a node that fell silent before it was asked, and not one that has a span', () => {
    const nodes = report.nodes.map((each) => ({ ...each, skipped: 'silent' as const }));
    emit({ type: 'begun', report });
    for (const [id, node] of ['a', 'b'].entries()) emit({ type: 'sent', sent: sentRequest(id, node, read) });
    emit({ type: 'settled', result: 'quorum_unavailable', nodes });
    emit({ type: 'over' });
    expect(spans().at(-1)?.attributes['circlet.skipped']).toEqual(['c silent']);
  });

  it('the span of a hint names the fallback, and the owner unless the topology has changed since', () => {
    const hint = { ...merge, hintSlots: 0b10 };
    emit({ type: 'begun', report: { ...report, does: 'write', replicas: 2 } });
    emit({ type: 'sent', sent: sentRequest(5, 'a', merge) });
    emit({ type: 'sent', sent: sentRequest(6, 'c', hint) });
    emit({ type: 'restarted', epoch: 2 });
    emit({ type: 'sent', sent: sentRequest(7, 'c', hint) });
    traces.discarded();
    expect(spans().map(({ name }) => name)).toEqual(['merge a', 'hint on c for b', 'hint on c', 'write']);
  });

  it('the span of a listing’s call is named "list"', () => {
    const none = new Uint8Array(0);
    const range = { from: none, end: none, vnodes: none, withDeleted: false };
    const page = { reverse: false, delimiter: none, prefixBytes: 0, limit: 10, atMs: 0 };
    emit({ type: 'begun', report });
    emit({ type: 'sent', sent: sentRequest(6, 'b', { kind: 'browse', ...range, ...page }) });
    traces.discarded();
    expect(spans()[0]?.name).toBe('list b');
  });

  it('spans of replies that arrive after the quorum was met are marked late', () => {
    emit({ type: 'begun', report });
    emit({ type: 'sent', sent: sentRequest(5, 'a', read) });
    emit({ type: 'sent', sent: sentRequest(6, 'c', read) });
    emit({ type: 'settled', result: 'met', nodes: [] });
    traces.onResponse(1);
    emit({ type: 'replied', sent: sentRequest(5, 'a', read, 'expired') });
    emit({ type: 'over' });
    // The request has ended, but a late reply still distinguishes a slow node from a lost one.
    emit({ type: 'replied', sent: sentRequest(6, 'c', read, 'busy') });
    const [late, , latest] = spans();
    expect([late, latest].map((span) => span?.attributes)).toMatchObject([
      { 'circlet.late': true, 'circlet.outcome': 'expired' },
      { 'circlet.late': true, 'circlet.outcome': 'busy' },
    ]);
    expect(spans()).toHaveLength(3);
  });

  it.each([
    { code: 'met', event: 'quorum met', status: undefined },
    { code: 'degraded', event: 'answered with fewer', status: undefined },
    { code: 'timeout', event: undefined, status: 'quorum not met' },
    // Enough replicas replied, so the rejection is not an error.
    { code: 'precondition_failed', event: undefined, status: undefined },
  ] as const)('an operation’s span records its result: $code', ({ code: result, event, status }) => {
    emit({ type: 'begun', report });
    emit({ type: 'settled', result, nodes: [] });
    emit({ type: 'over' });
    const [span] = exporter.getFinishedSpans();
    expect(span?.events[0]?.name).toEqual(event);
    expect(span?.status.message).toEqual(status);
  });

  it('the span of a request that gets no reply ends 10 s after its operation', () => {
    vi.useFakeTimers();
    try {
      emit({ type: 'begun', report });
      emit({ type: 'sent', sent: sentRequest(5, 'a', read) });
      emit({ type: 'over' });
      expect(spans()).toHaveLength(1);
      vi.advanceTimersByTime(10_000);
      expect(spans()[1]?.attributes).toMatchObject({ 'circlet.outcome': 'none' });
    } finally {
      vi.useRealTimers();
    }
  });

  it('read repair is a separate trace, linked to the read', () => {
    emit({ type: 'begun', report });
    emit({ type: 'settled', result: 'met', nodes: [] });
    emit({ type: 'sent', sent: sentRequest(7, 'a', merge) });
    emit({ type: 'replied', sent: sentRequest(7, 'a', merge, 'busy') });
    emit({ type: 'over' });
    const all = spans();
    const readSpan = exporter.getFinishedSpans().find(({ name }) => name === 'read');
    const repair = exporter.getFinishedSpans().find(({ name }) => name === 'read repair');
    expect(all.map(({ name }) => name)).toEqual(['merge a', 'read repair', 'read']);
    expect(repair?.links.map((link) => link.context)).toEqual([readSpan?.spanContext()]);
    expect(repair?.spanContext().traceId).not.toBe(readSpan?.spanContext().traceId);
    expect(all[0]?.parent).toBe(repair?.spanContext().spanId);
  });

  it('discarding the machine ends all spans, and events of untraced requests are ignored', () => {
    emit({ type: 'begun', report });
    emit({ type: 'sent', sent: sentRequest(5, 'a', read) });
    traces.onEvent(2, { kind: 'operationEvent', type: 'begun', operation: 1, report });
    traces.discarded();
    expect(spans().map(({ name }) => name)).toEqual(['read a', 'read']);
    emit({ type: 'over' });
    expect(spans()).toHaveLength(2);
    const times: readonly HrTime[] = exporter.getFinishedSpans().map(({ endTime }) => endTime);
    expect(times.every(([seconds]) => seconds > 0)).toBe(true);
  });
});

describe('a transaction', () => {
  it('names the span of each step', () => {
    emit({ type: 'begun', report: { ...report, step: { name: 'prepare', attempt: 1, operation: 2 } } });
    emit({ type: 'over' });
    const attributes = { 'circlet.transaction.attempt': 1, 'circlet.transaction.operation': 2 };
    expect(spans()).toMatchObject([{ name: 'transaction prepare', attributes }]);
  });

  it("names the calls of a joint commit as the nodes' spans do", () => {
    emit({ type: 'begun', report: { ...report, step: { name: 'joint', attempt: 0, operation: 0 } } });
    emit({
      type: 'sent',
      sent: sentRequest(5, 'a', { kind: 'voteAll', key: read.key, verdict: 'staged', entries: [] }),
    });
    traces.discarded();
    expect(spans().map(({ name }) => name)).toEqual(['vote a', 'transaction joint']);
  });

  it('links once to each sampled transaction that blocked it', () => {
    const span = begin('POST', SpanKind.SERVER, { traceId: 'e'.repeat(32) }, {});
    const blocked = [traceOf(parent), '', traceOf(parent)].map((trace, operation) => ({ operation, trace }));
    addAttempts(span, [{ outcome: 'blocked', afterMs: 1, tookMs: 2, blocked }], 100);
    expect(span.links).toEqual([{ traceId: parent.traceId, spanId: parent.spanId }]);
    expect(span.events).toMatchObject([{ name: 'attempt blocked', atMs: 103 }]);
  });

  it("has the size of its group, and links to the group's leader if that is another and is sampled", () => {
    const member = (leaderOf: (own: string) => string) => {
      const span = begin('POST', SpanKind.SERVER, { traceId: 'e'.repeat(32) }, {});
      const group = { size: 3, trace: leaderOf(traceOf(span)) };
      addAttempts(span, [{ outcome: 'committed', afterMs: 1, tookMs: 2, blocked: [], group }], 100);
      return span;
    };
    const follower = member(() => traceOf(parent));
    expect(follower.attributes['circlet.transaction.group.size']).toBe(3);
    expect(follower.links).toEqual([{ traceId: parent.traceId, spanId: parent.spanId }]);
    expect(member((own) => own).links).toBeUndefined();
    expect(member(() => '').links).toBeUndefined();
  });
});
