import { LAST_WRITE_WINS } from '@circlet/api/codes.ts';
import type { Context } from '@circlet/shared/causality/context.ts';
import { union } from '@circlet/shared/causality/history.ts';
import { TIMEOUT_MS_MIN } from '@circlet/shared/protocol/limits.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { needsOwnersToBeAbsent } from '../../core/request/precondition.ts';
import { fromOwners, withTimeout } from '../../core/request/quorum.ts';
import { submit, nowMs, withoutClock } from './submit.ts';
import { resultOfRead, resultOfOutcome, isNotFound } from './results.ts';
import type { ObjectGet, ClientContext, ObjectResult, ObjectServiceOptions } from './contract.ts';

/** Reads a key and returns what the client should see of it. */
export async function getObject(options: ObjectServiceOptions, get: ObjectGet): Promise<ObjectResult> {
  const { key, quorum, clientContext, seen } = get;
  const beganMs = options.monotonicMs();
  const atMs = nowMs(options);
  if (atMs === undefined) return withoutClock(options, 'get', quorum);
  const request = { kind: 'get' as const, key, quorum, atMs, atLeast: both(clientContext?.context, seen) };
  const response = await submit(options, request, get);
  if (response.kind !== 'read') {
    const failed = resultOfOutcome(options, key, response, 'get');
    return get.reconcile === LAST_WRITE_WINS ? withoutOwnersDown(failed) : failed;
  }
  const { read } = response;
  const found = resultOfRead(options, get, read, 'get');
  const result = found instanceof Promise ? await found : found;
  if (isNotFound(result) && needsOwnersToBeAbsent(read)) {
    const leftMs = Math.max(TIMEOUT_MS_MIN, Math.floor(quorum.timeoutMs - (options.monotonicMs() - beganMs)));
    return await getObject(options, { ...get, quorum: withTimeout(fromOwners(quorum), leftMs) });
  }
  return read.isPartial === true && result.kind === 'representation'
    ? { ...result, isPartial: true }
    : result;
}

/** `ownersDown` invites a write from an empty value, which an `lww` bucket would keep instead of the unread one. */
function withoutOwnersDown(result: ObjectResult): ObjectResult {
  if (result.kind !== 'failed') return result;
  const { ownersDown, ...problem } = result.problem;
  return ownersDown ? { ...result, problem: { ...problem, reason: 'lww_owners_down' } } : result;
}

/** Decodes a client's context token. Throws Refused unless the token was issued for this key. */
export function verifyContext(
  options: ObjectServiceOptions,
  key: FullKey,
  token: string | undefined,
): ClientContext | undefined {
  return token === undefined ? undefined : { token, context: options.tokens.accept(key, token) };
}

/** Returns the bound for a read that must be at least as new as both contexts. */
function both(older: Context | undefined, newer: Context | undefined): Context | undefined {
  if (older === undefined || newer === undefined) return older ?? newer;
  return { ...older, history: union(older.history, newer.history) };
}
