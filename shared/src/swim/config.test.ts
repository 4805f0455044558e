import { expect, it } from 'vitest';
import { swimConfig } from './config.ts';

it.each([
  { probeTimeoutMs: 500 },
  { probeTimeoutMs: 0 },
  { probeIntervalMs: Number.NaN },
  { suspicionMultiplier: 0 },
  { suspicionMaxMultiplier: 0.5 },
  { updatesPerMessageMax: 2 },
])('the SWIM config refuses %j', (config) => {
  expect(() => swimConfig(config)).toThrow(RangeError);
});
