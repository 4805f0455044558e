import type { CoordinatorResponse } from '@circlet/coordinator/core/responses.ts';
import type { RequestOptions } from '../scenarios/story.ts';

/** Describes a request's options for a story, without its key, context, value and timeout. */
export function describeOptions(options: RequestOptions): string {
  const { r, w, pr, pw, sloppy, condition, idempotencyKey, returnValue } = options;
  return [
    size('r', r) + size('w', w) + size('pr', pr) + size('pw', pw),
    sloppy === false ? ' strict' : '',
    condition === undefined ? '' : condition.etags.includes('*') ? ' if it exists' : ' if it has an old tag',
    options.isLww === true ? ' by last write wins' : '',
    options.keepsTtl === true ? ' keeping the TTL' : '',
    idempotencyKey === undefined ? '' : ` under Idempotency-Key ${idempotencyKey}`,
    returnValue === true ? ' and reads it back' : '',
  ].join('');
}

const size = (name: string, n: RequestOptions['r']) => (n === undefined ? '' : ` ${name}=${n}`);

/** Returns the name under which a response is counted and shown in a story. */
export function responseName(response: CoordinatorResponse | undefined): string {
  if (response === undefined) return 'no answer';
  if (response.kind !== 'failed') return response.kind;
  const { failure } = response;
  return 'outcome' in failure && failure.outcome !== undefined
    ? `${failure.code} ${failure.outcome}`
    : failure.code;
}
