import { randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { Sampler } from './sampler.ts';

const isSampled = (env: NodeJS.ProcessEnv, parent?: boolean) =>
  new Sampler(env).shouldSample('f'.repeat(32), parent);

const OFF = { OTEL_TRACES_SAMPLER: 'parentbased_always_off' };

describe('the trace sampler', () => {
  it.each([
    [{}, true],
    [OFF, false],
    [{ OTEL_TRACES_SAMPLER: 'ALWAYS_OFF ' }, false],
    [{ OTEL_TRACES_SAMPLER: 'always_off' }, false],
    [{ OTEL_TRACES_SAMPLER: 'parentbased_traceidratio', OTEL_TRACES_SAMPLER_ARG: '0' }, false],
    [{ OTEL_TRACES_SAMPLER: 'parentbased_traceidratio', OTEL_TRACES_SAMPLER_ARG: '1' }, true],
    [{ OTEL_TRACES_SAMPLER: 'traceidratio', OTEL_TRACES_SAMPLER_ARG: 'nonsense' }, true],
  ])('the sampler follows the environment %j', (env, wanted) => {
    expect(isSampled(env)).toBe(wanted);
  });

  it.each([
    ['always_on', false, true],
    ['traceidratio', false, true],
    ['always_off', true, false],
    ['parentbased_always_on', false, false],
    ['parentbased_traceidratio', false, false],
    ['nonsense', false, false],
  ])('sampler %s, with a parent whose sampled flag is %s, decides %s', (name, parent, wanted) => {
    expect(isSampled({ OTEL_TRACES_SAMPLER: name }, parent)).toBe(wanted);
  });

  it.each([
    ['', '', true],
    ['traceidratio', '0.01', true],
    ['traceidratio', '1%', false],
    ['nonsense', '0.01', false],
  ])('sampler "%s" with argument "%s" is valid: %s', (name, ratio, wanted) => {
    expect(new Sampler({ OTEL_TRACES_SAMPLER: name, OTEL_TRACES_SAMPLER_ARG: ratio }).isValid).toBe(wanted);
  });

  it('the sampler honours a client’s sampled flag, and samples other requests at the configured ratio', () => {
    expect(isSampled(OFF, true)).toBe(true);
    const sampler = new Sampler({ OTEL_TRACES_SAMPLER: 'traceidratio', OTEL_TRACES_SAMPLER_ARG: '0.1' });
    const ids = Array.from({ length: 10_000 }, () => randomBytes(16).toString('hex'));
    expect(Math.abs(ids.filter((id) => sampler.shouldSample(id, undefined)).length - 1_000)).toBeLessThan(
      200,
    );
  });
});
