import { expect, it } from 'vitest';
import { GroupLimit } from './group-limit.ts';

it('commit groups shrink while each event is slow, and grow back when only the sync is', () => {
  const limit = new GroupLimit();
  limit.record(512, 1_024, true);
  expect(limit.events).toBe(75);
  for (let i = 0; i < 30; i++) limit.record(limit.events, 250, true);
  expect(limit.events).toBe(512);
});
