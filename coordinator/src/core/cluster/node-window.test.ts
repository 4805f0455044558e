// @rule 58
import { expect, it } from 'vitest';
import { NodeWindow } from './node-window.ts';

/** Lets the node complete so much in each millisecond of four seconds, and returns the queue that then fits, in ms. */
function queueMsAt(window: NodeWindow, perMs: number, fromMs = 0) {
  const untilMs = fromMs + 4_000;
  for (let nowMs = fromMs; nowMs < untilMs; nowMs++) window.recordReply(perMs, nowMs);
  window.pending = 0;
  while (!window.isFull(untilMs)) window.recordRequest(1, untilMs);
  return Math.floor(window.pending / perMs);
}

it.each([
  ['a fast node gets a queue that fills its commits', 0.1, 0, 30],
  ['a far node gets a queue of several round trips', 40, 0, 100],
  ['a slow disk gets a queue of several syncs', 0, 20, 140],
  ['no queue is as long as the wait for a silent lead', 0, 300, 300],
  ['a node that does not report its syncs gets the longest queue', 0, undefined, 300],
])('%s', (_, roundTripMs, syncMs, queueMs) => {
  const window = new NodeWindow(16);
  window.resize(roundTripMs, syncMs);
  expect(queueMsAt(window, 10)).toBe(queueMs);
});

it('a longer round trip counts only once the window has closed, and a shorter one at once', () => {
  const window = new NodeWindow(16);
  window.resize(20, 0);
  queueMsAt(window, 10);
  window.resize(80, 0);
  expect(queueMsAt(window, 10, 4_000)).toBe(50);
  queueMsAt(window, 0.2, 8_000);
  window.resize(80, 0);
  expect(queueMsAt(window, 10, 12_000)).toBe(200);
  window.resize(20, 0);
  expect(queueMsAt(window, 10, 16_000)).toBe(50);
});
