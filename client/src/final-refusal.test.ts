import { expect, it } from 'vitest';
import { abortError, CircletError, invalidParameter } from './errors.ts';
import { isFinalRefusal, isTransient, pauseMsAfter } from './final-refusal.ts';
import { problemError } from './problems.ts';

const own = (code: string) => ({ type: `urn:circlet:problem:${code}`, code });

it.each([
  [401, own('unauthorized'), true],
  [403, own('forbidden'), true],
  [429, own('overloaded'), false],
  [500, own('internal'), false],
  [403, { type: 'about:blank', code: 'forbidden' }, false],
  [404, undefined, false],
  [521, undefined, false],
])('a response with status %i and the body %j ends a long-lived call: %s', (status, body, isFinal) => {
  const error = problemError(body, status, {}, false);
  expect(isFinalRefusal(error)).toEqual(isFinal);
  expect(isTransient(error)).toEqual(!isFinal);
});

it("an abort, a caller's mistake and a bug are neither refusals nor transient", () => {
  const errors = [abortError(AbortSignal.abort()), invalidParameter('wrong'), new TypeError('bug')];
  expect(errors.filter((error) => isFinalRefusal(error) || isTransient(error))).toEqual([]);
});

it('a long-lived call honours a Retry-After for at most ten seconds', () => {
  const errors = [undefined, 1_000, 3_600_000].map(
    (retryAfterMs) => new CircletError('', { code: 'overloaded', retryAfterMs }),
  );
  expect(errors.map(pauseMsAfter)).toEqual([0, 1_000, 10_000]);
});
