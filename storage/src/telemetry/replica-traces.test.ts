import type { Tracer } from '@circlet/otel/traces/tracing.ts';
import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { expect, it } from 'vitest';
import { ReplicaTraces } from './replica-traces.ts';

const PAGE = { page: 0, pages: 1, entries: [] };

it.each<[string, Message]>([
  ['refillTold', { kind: 'refillResponse', id: 1, reached: 0, ...PAGE }],
  ['rowsTold', { kind: 'rowsResponse', requestId: 0, more: false, ...PAGE }],
])('the span of a received transfer keeps its released name %s', (name, message) => {
  const ended: Parameters<Tracer['end']>[0][] = [];
  const sampler = { shouldSample: () => true } as unknown as Tracer['sampler'];
  const traces = new ReplicaTraces({ sampler, end: (span) => void ended.push(span) }, 'a', 'sqlite');
  const from = { role: 'storage', name: 'b' } as FrameHeader;

  traces.onTraced(message, { kind: 'traced', traceId: 't'.repeat(16), spanId: 's'.repeat(8) });
  const events = [{ kind: 'message', from, message }] as const;
  traces.onCommit({ events, effects: [], beganMs: 0, handledMs: 0, committedMs: 0 });

  expect(ended.find((span) => span.name === name)?.attributes['rpc.method']).toBe(name);
});

it('a hint handoff has the trace id of each write in an attribute, also beyond the limit of links', () => {
  const ended: Parameters<Tracer['end']>[0][] = [];
  const sampler = { shouldSample: () => true } as unknown as Tracer['sampler'];
  const traces = new ReplicaTraces({ sampler, end: (span) => void ended.push(span) }, 'a', 'sqlite');
  const from = { role: 'coordinator', name: 'c' } as FrameHeader;
  const times = { beganMs: 0, handledMs: 0, committedMs: 0 };
  const entries = Array.from({ length: 200 }, (_, i) => ({
    key: Uint8Array.of(i),
    state: new Uint8Array(0),
  }));
  const traceIds = entries.map((_, i) => String(i).padStart(16, '0'));
  for (const [i, entry] of entries.entries()) {
    const message = { kind: 'merge', id: i, hintSlots: 1, ...entry } as Message;
    traces.onTraced(message, { kind: 'traced', traceId: traceIds[i] ?? '', spanId: 's'.repeat(8) });
    traces.onCommit({ events: [{ kind: 'message', from, message }], effects: [], ...times });
  }

  const message = { kind: 'hintPage', entries } as unknown as Message;
  traces.onCommit({
    events: [],
    effects: [{ kind: 'send', to: { role: 'storage', name: 'b' }, message }],
    ...times,
  });
  traces.stop();

  const handoff = ended.find(({ name }) => name === 'hint handoff b');
  const sent = ended.filter(({ parentId }) => parentId === handoff?.spanId);
  expect(sent.map(({ attributes }) => attributes['circlet.cause.trace_id'])).toEqual(
    traceIds.map((id) => Buffer.from(id).toString('hex')),
  );
});
