import { expect, it } from 'vitest';
import { AdaptiveTimeout } from './adaptive-timeout.ts';

it('the timeout doubles once per late response, and not for a lost one', () => {
  const timeout = new AdaptiveTimeout(1_000, 3_000);
  timeout.onTimeout(7);
  expect(timeout.ms).toBe(1_000);
  for (const requestId of [6, 7, 7, 7]) timeout.onLateResponse(requestId);
  expect(timeout.ms).toBe(2_000);
  timeout.onTimeout(8);
  timeout.onLateResponse(8);
  expect(timeout.ms).toBe(3_000);
  timeout.onResponse();
  timeout.onLateResponse(8);
  expect(timeout.ms).toBe(2_250);
});
