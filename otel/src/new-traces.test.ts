import { randomBytes } from 'node:crypto';
import { trace } from '@opentelemetry/api';
import { expect, it, vi } from 'vitest';
import { isToBeTraced } from './new-traces.ts';
import { startTraces } from './sdk.ts';

it('as many traces are chosen as the ratio says, and the SDK records each of them under its id', () => {
  vi.stubEnv('OTEL_TRACES_EXPORTER', 'console');
  vi.stubEnv('OTEL_TRACES_SAMPLER', 'parentbased_traceidratio');
  vi.stubEnv('OTEL_TRACES_SAMPLER_ARG', '0.1');
  startTraces();
  let chosen = 0;
  for (let i = 0; i < 10_000; i++) {
    const traceId = randomBytes(16).toString('hex');
    if (!isToBeTraced(traceId)) continue;
    chosen++;
    expect(trace.getTracer('test').startSpan('s').spanContext()).toMatchObject({ traceId, traceFlags: 1 });
  }
  expect(Math.abs(chosen - 1_000)).toBeLessThan(200);

  // A client decides on its own trace, whose id no other one gets.
  expect(isToBeTraced('f'.repeat(32), false)).toBe(false);
  expect(isToBeTraced('1'.repeat(32), true)).toBe(true);
  expect(trace.getTracer('test').startSpan('s').spanContext().traceId).not.toBe('1'.repeat(32));
});
