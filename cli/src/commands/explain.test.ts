import { expect, it } from 'vitest';
import { formatExplanation } from './explain.ts';

it.each([
  { skipped: 'missing', answer: 'passed over: missing from the bus' },
  { skipped: 'not_ready', answer: 'passed over: not ready' },
  { skipped: undefined, answer: 'not asked' },
])('explain says why a node got no call: $answer', ({ skipped, answer }) => {
  const nodes = [{ node: 'storage-0', role: 'owner', skipped }];
  const read = { does: 'read', epoch: 1, vnode: 7, replicas: 3, need: 2, nodes, calls: [], repairs: [] };
  const text = formatExplanation({ traceId: 'f'.repeat(32), operations: [read] });
  expect(text).toMatch(new RegExp(`^storage-0 .* ${answer}$`, 'm'));
});
