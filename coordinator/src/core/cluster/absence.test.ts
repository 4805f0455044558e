import { expect, it } from 'vitest';
import { NodeView } from './node-view.ts';

// @rule 20
it('a node that restarts after a change of server has not returned, so a write that crashed it is not sent again', () => {
  const view = new NodeView('a');
  view.absence.onRerouted();
  expect(view.hasReconnected(0)).toBe(true);
  view.absence.onLeft('first boot', 0);
  view.absence.onUsable('second boot');
  expect(view.hasReconnected(0)).toBe(false);
});
