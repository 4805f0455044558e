import { LAST_WRITE_WINS } from '@circlet/api/codes.ts';
import type { Context } from '@circlet/shared/causality/context.ts';
import { asOf } from '@circlet/shared/causality/expiry.ts';
import { union } from '@circlet/shared/causality/history.ts';
import { liveSiblings } from '@circlet/shared/causality/key-state.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Quorum, ReadResult } from '../../core/client.ts';
import { fromOwners } from '../../core/request/quorum.ts';
import { submit, nowMs, withoutClock, withTimeLeft } from './submit.ts';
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
  const ownersOnly = isNotFound(result) ? quorumToConfirmAbsence(quorum, read) : undefined;
  if (ownersOnly !== undefined)
    return await getObject(options, { ...get, quorum: withTimeLeft(options, ownersOnly, beganMs) });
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

/**
 * If a bucket's resolution lets a delete win over a live sibling, R owners must confirm that, like any 404 (rule 7).
 * Returns the quorum for that, or undefined if the read needs no confirmation.
 */
export function quorumToConfirmAbsence(quorum: Quorum, { state, atMs }: ReadResult): Quorum | undefined {
  const isConfirmedByOwners = quorum.withoutOwners === 'fail' && quorum.pr >= quorum.r;
  if (isConfirmedByOwners || liveSiblings(asOf(state, atMs)).length === 0) return undefined;
  return fromOwners(quorum);
}
