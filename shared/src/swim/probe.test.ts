import { expect, it } from 'vitest';
import { Probe } from './probe.ts';

it('a probe accepts reports only from its helpers and for its own cycle', () => {
  const probe = new Probe('target', 7);
  expect(probe.acceptReport('helper', 7)).toBe(false);
  probe.setHelpers(['helper']);
  expect(probe.isIndirect).toBe(true);
  expect(probe.acceptReport('helper', 6)).toBe(false);
  expect(probe.acceptReport('target', 7)).toBe(false);
  expect(probe.isUnheard).toBe(true);
  expect(probe.acceptReport('helper', 7)).toBe(true);
  expect(probe.isUnheard).toBe(false);
});
