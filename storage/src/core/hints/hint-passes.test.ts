// @rule 10

import { expect, it } from 'vitest';
import { NO_KEY } from './hint-ledger.ts';
import { HintPasses, STEADY_PASSES } from './hint-passes.ts';

const [X, Y] = [Uint8Array.of(1), Uint8Array.of(2)];

function beforeLastPass() {
  const passes = new HintPasses();
  for (let i = 1; i < STEADY_PASSES; i++) passes.onPage('a', NO_KEY, [], NO_KEY);
  return passes;
}

it('a target keeps up only once it has acknowledged every page of a pass', () => {
  const passes = beforeLastPass();
  passes.onPage('a', NO_KEY, [X], X);
  passes.onPage('a', X, [Y], NO_KEY);
  passes.onAck('a', Y);
  expect(passes.keepsUp('a')).toBe(false);
  passes.onAck('a', X);
  expect(['a', 'b'].map((target) => passes.keepsUp(target))).toEqual([true, false]);
});

it('a pass that skips a page does not count', () => {
  const passes = beforeLastPass();
  passes.onPage('a', NO_KEY, [], X);
  passes.onPage('a', Y, [], NO_KEY);
  expect(passes.keepsUp('a')).toBe(false);
});

it.each([true, false])('a target keeps up for as long as it acknowledges new hints (%s)', (acknowledges) => {
  const passes = beforeLastPass();
  passes.onPage('a', NO_KEY, [], NO_KEY);
  for (let second = 0; second < 5; second++) {
    passes.onPage('a', NO_KEY, [X], NO_KEY);
    if (acknowledges) passes.onAck('a', X);
    passes.tick(0, () => true);
  }
  expect(passes.keepsUp('a')).toBe(acknowledges);
});

it('a target that fetches an empty first page again and again does not keep up until it completes a pass', () => {
  const passes = beforeLastPass();
  passes.onPage('a', NO_KEY, [], NO_KEY);
  for (let second = 0; second < 2; second++) {
    passes.onPage('a', NO_KEY, [], X);
    passes.onPage('a', X, [Y], NO_KEY);
    passes.tick(0, () => true);
  }
  expect(passes.keepsUp('a')).toBe(false);
  passes.onAck('a', Y);
  expect(passes.keepsUp('a')).toBe(true);
});

it('the passes of a target add up although hints for it are rare', () => {
  const passes = beforeLastPass();
  for (let second = 0; second < 60; second++) passes.tick(0, () => false);
  passes.onPage('a', NO_KEY, [], NO_KEY);
  expect(passes.keepsUp('a')).toBe(true);
});

it('a target that has left an offer unanswered for a second does not keep up until it responds', () => {
  const passes = beforeLastPass();
  passes.onPage('a', NO_KEY, [], NO_KEY);
  passes.tick(0, () => true);
  passes.tick(0, () => true);
  expect(passes.keepsUp('a')).toBe(false);
  passes.onPage('a', NO_KEY, [], NO_KEY);
  expect(passes.keepsUp('a')).toBe(true);
});

it('a target does not keep up with a hint that has waited while its holder was frozen', () => {
  const passes = beforeLastPass();
  passes.onPage('a', NO_KEY, [], NO_KEY);
  passes.tick(0, () => false);
  passes.tick(9_000, () => true);
  expect(passes.keepsUp('a')).toBe(false);
});
