import { expect, it } from 'vitest';
import { Reconnections } from './reconnections.ts';

// @rule 20
it('a node that restarts after a change of server has not returned, so a write that crashed it is not sent again', () => {
  const reconnections = new Reconnections();
  reconnections.onRerouted('a');
  expect(reconnections.hasReturned('a', 0)).toBe(true);
  reconnections.onLeft('a', 'first boot', 0);
  reconnections.onUsable('a', 'second boot');
  expect(reconnections.hasReturned('a', 0)).toBe(false);
});
