import { expect, it } from 'vitest';
import { isSampled, traceIdOf } from './trace-id.ts';

const TRACE = '4bf92f3577b34da6a3ce929d0e0e4736';
const PARENT = '00f067aa0ba902b7';

it('traceIdOf returns the trace id of a valid traceparent', () => {
  expect(traceIdOf(`00-${TRACE}-${PARENT}-01`)).toBe(TRACE);
});

it("only the last bit of a traceparent's flags marks it as sampled", () => {
  const sampled = ['00', '01', '02', '03', '10', '0b'].filter((flags) =>
    isSampled(`00-${TRACE}-${PARENT}-${flags}`),
  );
  expect(sampled).toEqual(['01', '03', '0b']);
});

it('a traceparent of a later version is accepted, with extra fields', () => {
  expect(traceIdOf(`01-${TRACE}-${PARENT}-01`)).toBe(TRACE);
  expect(traceIdOf(`cc-${TRACE}-${PARENT}-01-what-the-future-will-be-like`)).toBe(TRACE);
});

it.each([
  undefined,
  '',
  'x',
  `00-${TRACE}-${PARENT}`,
  `00-${TRACE}-${PARENT}-01-more`,
  `ff-${TRACE}-${PARENT}-01`,
  `00-${'0'.repeat(32)}-${PARENT}-01`,
  `00-${TRACE}-${'0'.repeat(16)}-01`,
  `00-${TRACE.toUpperCase()}-${PARENT}-01`,
  `00-${TRACE}-${PARENT}-0g`,
  `00-${TRACE}-${PARENT}-01\n`,
])('the traceparent %s counts as absent', (header) => {
  expect(traceIdOf(header)).toBeUndefined();
});

it('a traceparent of 10 KiB counts as absent', () => {
  expect(traceIdOf(`01-${TRACE}-${PARENT}-01-${'x'.repeat(10_000)}`)).toBeUndefined();
});
