import { type Link, ROOT_CONTEXT, SpanKind, trace, TraceFlags } from '@opentelemetry/api';
import { SamplingDecision } from '@opentelemetry/sdk-trace';
import { describe, expect, it } from 'vitest';
import { LinkSampler } from './sampler.ts';

const spanContext = (traceFlags: TraceFlags) => ({
  traceId: 'f'.repeat(32),
  spanId: 'f'.repeat(16),
  traceFlags,
});

function isSampled(env: NodeJS.ProcessEnv, links: Link[] = [], parent?: TraceFlags): boolean {
  const context =
    parent === undefined ? ROOT_CONTEXT : trace.setSpanContext(ROOT_CONTEXT, spanContext(parent));
  const { decision } = new LinkSampler(env).shouldSample(
    context,
    'f'.repeat(32),
    'x',
    SpanKind.INTERNAL,
    {},
    links,
  );
  return decision === SamplingDecision.RECORD_AND_SAMPLED;
}

const OFF = { OTEL_TRACES_SAMPLER: 'parentbased_always_off' };

describe('what is sampled', () => {
  it.each([
    [{}, true],
    [OFF, false],
    [{ OTEL_TRACES_SAMPLER: 'ALWAYS_OFF ' }, false],
    [{ OTEL_TRACES_SAMPLER: 'always_off' }, false],
    [{ OTEL_TRACES_SAMPLER: 'parentbased_traceidratio', OTEL_TRACES_SAMPLER_ARG: '0' }, false],
    [{ OTEL_TRACES_SAMPLER: 'parentbased_traceidratio', OTEL_TRACES_SAMPLER_ARG: '1' }, true],
    [{ OTEL_TRACES_SAMPLER: 'traceidratio', OTEL_TRACES_SAMPLER_ARG: 'nonsense' }, true],
  ])('is what the environment says: %j', (env, wanted) => {
    expect(isSampled(env)).toBe(wanted);
  });

  it.each([
    ['always_on', TraceFlags.NONE, true],
    ['traceidratio', TraceFlags.NONE, true],
    ['always_off', TraceFlags.SAMPLED, false],
    ['parentbased_always_on', TraceFlags.NONE, false],
    ['parentbased_traceidratio', TraceFlags.NONE, false],
    ['nonsense', TraceFlags.NONE, false],
  ])('by %s, under a parent with the flags %i: %s', (name, parent, wanted) => {
    expect(isSampled({ OTEL_TRACES_SAMPLER: name }, [], parent)).toBe(wanted);
  });

  it.each([
    ['', '', true],
    ['traceidratio', '0.01', true],
    ['traceidratio', '1%', false],
    ['nonsense', '0.01', false],
  ])('by "%s" with "%s" is understood: %s', (name, ratio, wanted) => {
    expect(new LinkSampler({ OTEL_TRACES_SAMPLER: name, OTEL_TRACES_SAMPLER_ARG: ratio }).isUnderstood).toBe(
      wanted,
    );
  });

  it('is what a client wants, and what a sampled request has caused', () => {
    expect(isSampled(OFF, [], TraceFlags.SAMPLED)).toBe(true);
    expect(isSampled(OFF, [{ context: spanContext(TraceFlags.SAMPLED) }])).toBe(true);
    expect(isSampled(OFF, [{ context: spanContext(TraceFlags.NONE) }])).toBe(false);
    // A child is of its own trace, whatever it is linked to.
    expect(isSampled(OFF, [{ context: spanContext(TraceFlags.SAMPLED) }], TraceFlags.NONE)).toBe(false);
  });
});
