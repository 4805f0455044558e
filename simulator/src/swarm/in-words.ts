import type { CoordinatorResponse } from '@circlet/coordinator/core/responses.ts';
import type { RequestOptions } from '../scenarios/story.ts';

/** What a story says of how something is asked: all but its key, its context, its value and how long its client waits. */
export function howAsked(asking: RequestOptions): string {
  const { r, w, pr, pw, sloppy, condition, idempotencyKey, returnValue } = asking;
  return [
    size('r', r) + size('w', w) + size('pr', pr) + size('pw', pw),
    sloppy === false ? ' strict' : '',
    condition === undefined ? '' : condition.kind === 'absent' ? ' if nothing is there' : ' if something is',
    idempotencyKey === undefined ? '' : ` under Idempotency-Key ${idempotencyKey}`,
    returnValue === true ? ' and reads it back' : '',
  ].join('');
}

const size = (name: string, n: RequestOptions['r']) => (n === undefined ? '' : ` ${name}=${n}`);

/** What it says of an answer, and under which name it is counted. */
export function nameOf(answer: CoordinatorResponse | undefined): string {
  if (answer === undefined) return 'no answer';
  if (answer.kind !== 'failed') return answer.kind;
  const { failure } = answer;
  return 'outcome' in failure && failure.outcome !== undefined
    ? `${failure.code} ${failure.outcome}`
    : failure.code;
}
