import { LAST_WRITE_WINS } from '@circlet/api/codes.ts';
import { secondsLeft } from '@circlet/shared/causality/expiry.ts';
import { endOf, SHORTENINGS_MAX } from '@circlet/shared/causality/ttl.ts';
import type { Problem } from '../problems.ts';
import { submit, nowMs, withoutClock } from './submit.ts';
import { resultOfOutcome } from './results.ts';
import type { ObjectTouch, ObjectResult, ObjectServiceOptions } from './contract.ts';

const NOTHING_TO_TOUCH: Problem = {
  code: 'not_found',
  reason: 'no_value',
  detail: 'No value is stored under this key, and a touch does not create one.',
};

const SHORTENED_TOO_OFTEN: Problem = {
  code: 'history_full',
  detail: `Touches have shortened the expiry of this value ${SHORTENINGS_MAX} times, which is the limit; nothing was written. Put the value again with the new TTL.`,
};

/** Gives a key's values a new expiry. */
export async function touchObject(options: ObjectServiceOptions, touch: ObjectTouch): Promise<ObjectResult> {
  const { key, quorum, ttlSeconds } = touch;
  const atMs = nowMs(options);
  if (atMs === undefined) return withoutClock(options, 'write', quorum);
  const expiresAtMs = ttlSeconds === 0 ? Number.POSITIVE_INFINITY : atMs + ttlSeconds * 1000;
  const isLww = touch.reconcile === LAST_WRITE_WINS;
  const response = await submit(options, { kind: 'touch', key, quorum, atMs, expiresAtMs, isLww }, touch);
  if (response.kind === 'failed' && response.failure.code === 'history_full')
    return { kind: 'failed', problem: SHORTENED_TOO_OFTEN };
  if (response.kind !== 'read') return resultOfOutcome(options, key, response, 'write');
  const { values = [] } = response;
  if (values.length === 0) return { kind: 'failed', problem: NOTHING_TO_TOUCH };
  const endMs = Math.max(...values.map(endOf));
  const lastMs = Number.isFinite(endMs) ? endMs : undefined;
  const expiry = {
    ttlSeconds: lastMs && Math.min(ttlSeconds, secondsLeft(lastMs, atMs) ?? 0),
    expiresAtMs: lastMs,
  };
  return { kind: 'done', token: undefined, etag: undefined, expiry };
}
