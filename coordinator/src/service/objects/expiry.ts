import { secondsLeft } from '@circlet/shared/causality/expiry.ts';
import { exactTtl, expiryOf, SHORTENINGS_MAX } from '@circlet/shared/causality/ttl.ts';
import type { Sibling } from '@circlet/shared/causality/key-state.ts';
import { asWriteFailure } from '../../core/request/request-executor.ts';
import type { Problem } from '../problems.ts';
import { submit, nowMs, withoutClock, withTimeLeft } from './submit.ts';
import { resultOfOutcome, valuesShown } from './results.ts';
import { quorumToConfirmAbsence } from './get.ts';
import type { ObjectWrite, ObjectTouch, ObjectResult, ObjectServiceOptions } from './contract.ts';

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
  const beganMs = options.monotonicMs();
  const atMs = nowMs(options);
  if (atMs === undefined) return withoutClock(options, 'write', quorum);
  const expiresAtMs = ttlSeconds === 0 ? Number.POSITIVE_INFINITY : atMs + ttlSeconds * 1000;
  const response = await submit(options, { kind: 'touch', key, quorum, atMs, expiresAtMs }, touch);
  if (response.kind === 'failed' && response.failure.code === 'history_full')
    return { kind: 'failed', problem: SHORTENED_TOO_OFTEN };
  if (response.kind !== 'read') return resultOfOutcome(options, key, response, 'write');
  const values = await valuesShown(options, touch, response.read);
  if (values.length > 0) {
    const lastMs = lastExpiryOf(values);
    const expiry = {
      ttlSeconds: lastMs && Math.min(ttlSeconds, secondsLeft(lastMs, atMs) ?? 0),
      expiresAtMs: lastMs,
    };
    return { kind: 'done', token: undefined, etag: undefined, expiry };
  }
  const ownersOnly = quorumToConfirmAbsence(quorum, response.read);
  if (ownersOnly === undefined) return { kind: 'failed', problem: NOTHING_TO_TOUCH };
  return await touchObject(options, { ...touch, quorum: withTimeLeft(options, ownersOnly, beganMs) });
}

/** Reads the key, and returns the write with the TTL that keeps its expiry, or else the read's failure. */
export async function keepingTtl(
  options: ObjectServiceOptions,
  write: ObjectWrite,
  atMs: number,
): Promise<{ readonly kind: 'kept'; readonly write: ObjectWrite } | ObjectResult> {
  const beganMs = options.monotonicMs();
  const { key, quorum } = write;
  const found = await submit(
    options,
    { kind: 'get', key, quorum, atMs, atLeast: write.clientContext?.context },
    write,
  );
  if (found.kind === 'failed')
    return resultOfOutcome(options, key, { ...found, failure: asWriteFailure(found.failure) }, 'write');
  // At its deadline a read returns what it has, which may predate a touch.
  if (options.monotonicMs() - beganMs >= quorum.timeoutMs) {
    const failure = {
      code: 'quorum_unavailable',
      need: quorum.w,
      got: 0,
      from: 'any',
      outcome: 'none',
    } as const;
    return resultOfOutcome(options, key, { kind: 'failed', failure }, 'write');
  }
  const values = found.kind === 'read' ? await valuesShown(options, write, found.read) : [];
  const inTime = { ...write, quorum: withTimeLeft(options, quorum, beganMs) };
  return { kind: 'kept', write: withExpiryOf(values, inTime, atMs) };
}

function withExpiryOf(values: readonly Sibling[], write: ObjectWrite, atMs: number): ObjectWrite {
  if (values.length === 0) return write;
  const lastMs = lastExpiryOf(values);
  if (lastMs === undefined) return { ...write, ttlSeconds: write.ttlSeconds ?? 0 };
  return { ...write, keptTtl: exactTtl(atMs, lastMs) };
}

/** Returns when the last of some values expires, or undefined if one never does. */
function lastExpiryOf(values: readonly Sibling[]): number | undefined {
  const lastMs = Math.max(...values.map((value) => expiryOf(value) ?? Number.POSITIVE_INFINITY));
  return Number.isFinite(lastMs) ? lastMs : undefined;
}
