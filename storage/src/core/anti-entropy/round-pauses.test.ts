import { expect, it } from 'vitest';
import { RoundPauses } from './round-pauses.ts';

// @rule 61
it('a backlog that never ends puts off rounds for only half an hour, and a later one does so again', () => {
  const pauses = new RoundPauses();
  const skipsAt = (minute: number, rows: number) => {
    pauses.onBacklog(rows, minute * 60_000);
    return pauses.skips('to b', 0, minute * 60_000);
  };
  expect([0, 29, 30, 31].map((minute) => skipsAt(minute, 500))).toEqual([true, true, false, false]);
  expect([skipsAt(32, 0), skipsAt(33, 500)]).toEqual([false, true]);
});
