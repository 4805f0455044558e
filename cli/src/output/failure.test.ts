import { expect, test } from 'vitest';
import { CircletError } from '@circlet/client/index.ts';
import { problemError } from '@circlet/client/problems.ts';
import { explain } from './failure.ts';

function messageFor(status: number, body: Record<string, unknown>, isWrite = true): string {
  return explain('write b/k', problemError(body, status, {}, isWrite), 'Do it again.').message;
}

test('an error message does not repeat what the detail of the coordinator already says', () => {
  expect(
    messageFor(412, {
      code: 'precondition_failed',
      detail: 'It does not hold; nothing was written. Decide anew.',
      traceId: 't',
    }),
  ).toBe(
    'cannot write b/k: precondition_failed (412): It does not hold; nothing was written. Decide anew. [trace t]',
  );
  expect(
    messageFor(503, {
      code: 'quorum_unavailable',
      detail: '2 were needed.',
      need: 2,
      got: 1,
      outcome: 'none',
    }),
  ).toBe(
    'cannot write b/k: quorum_unavailable (503): 2 were needed. Nothing was written. "circlet status" shows which nodes are down.',
  );
});

test('an error message adds the outcome, counts and advice when the problem has no detail', () => {
  expect(messageFor(412, { code: 'precondition_failed' })).toBe(
    'cannot write b/k: precondition_failed (412). Nothing was written. Read the key again to see its current value.',
  );
  expect(
    messageFor(503, { code: 'quorum_unavailable', need: 2, got: 1, from: 'owners', outcome: 'none' }),
  ).toContain('needed 2 replicas among the owners, got 1.');
  expect(messageFor(400, { code: 'invalid_context', reason: 'foreign' })).toContain(
    'invalid_context (400, foreign).',
  );
});

test('an error message explains an unknown write outcome, and gives no outcome for a read', () => {
  expect(messageFor(504, { code: 'timeout', outcome: 'unknown' })).toBe(
    'cannot write b/k: timeout (504). The write may have happened, or appear later. Do it again. A longer --timeout may help.',
  );
  expect(messageFor(504, { code: 'timeout' }, false)).toBe(
    'cannot write b/k: timeout (504). A longer --timeout may help.',
  );
  expect(
    explain('read b/k', new CircletError('a: refused', { code: 'unreachable', retryable: true })).message,
  ).not.toContain('written');
});

test.each([
  [400, 'invalid_key', 2],
  [401, 'unauthorized', 1],
  [408, 'request_timeout', 5],
  [409, 'too_many_siblings', 1],
  [412, 'precondition_failed', 7],
  [413, 'value_too_large', 1],
  [422, 'idempotency_mismatch', 1],
  [429, 'overloaded', 5],
  [503, 'stale_replicas', 5],
  [504, 'timeout', 5],
])('the problem %i %s gives the exit code %i', (status, code, exit) => {
  expect(explain('write b/k', problemError({ code }, status, {}, true)).exit).toBe(exit);
});

test('a refused token gets advice on where the command takes it from', () => {
  expect(messageFor(401, { code: 'unauthorized', detail: 'The token has expired.' })).toContain(
    'Check the token in --token-file or CIRCLET_TOKEN.',
  );
});
