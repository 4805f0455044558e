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
