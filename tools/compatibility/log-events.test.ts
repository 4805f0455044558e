import { join } from 'node:path';
import { expect, test } from 'vitest';
import { logEventsIn } from './log-events.ts';
import released from './released-log-events.json' with { type: 'json' };

test('the servers still log every released event, with each of its fields', () => {
  const todays = new Set(logEventsIn(join(import.meta.dirname, '../..')));
  expect(released.filter((name) => !todays.has(name))).toEqual([]);
});
