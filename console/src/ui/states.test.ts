import { CircletError, type Outcome } from '@circlet/client/index.ts';
import { problemOf } from '@circlet/coordinator/service/problems.ts';
import { expect, it } from 'vitest';
import { outcomeOf, reasonOf } from './states.tsx';

const SHORT = { code: 'quorum_unavailable', need: 2, got: 1, from: 'any' } as const;
const REACHED = '2 replicas were needed, but 1 could be reached.';

it.each<[string, Parameters<typeof problemOf>[0], Outcome | undefined, string, string | undefined]>([
  [
    'an unsent write',
    { ...SHORT, outcome: 'none' },
    'unknown',
    REACHED,
    'This request changed nothing, unless the browser had to send it twice.',
  ],
  ['a sent write', { ...SHORT, outcome: 'unknown' }, 'unknown', REACHED, 'The change may still take effect.'],
  [
    'a refused write',
    { code: 'too_many_siblings' },
    'none',
    'The key has reached the limit on concurrent values.',
    'This request changed nothing.',
  ],
  [
    'a read',
    { ...SHORT, ownersDown: true, outcome: undefined },
    undefined,
    `${REACHED} The other owners are down, and fallbacks cannot show that a key is missing.`,
    undefined,
  ],
  [
    'a read under overload',
    { code: 'overloaded', retryAfterMs: 1, outcome: undefined },
    undefined,
    'The cluster is overloaded.',
    undefined,
  ],
])(
  'the failure of %s has its cause, at most one outcome and no advice for programs',
  (_, failure, outcome, reason, statement) => {
    const problem = problemOf(failure, outcome === undefined ? 'get' : 'write');
    const { detail, code } = problem;
    const error = new CircletError(detail, { code, outcome, problem: { detail, outcome: problem.outcome } });
    expect(reasonOf(error)).toBe(reason);
    expect(outcomeOf(error)).toBe(statement);
  },
);
