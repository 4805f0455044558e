import { hasExpired, touched, touchedLike } from '@circlet/shared/causality/expiry.ts';
import type { WriteId } from '@circlet/shared/causality/key-state.ts';
import { CLOCK_ERROR_MS } from '@circlet/shared/protocol/limits.ts';
import type { Quorum, ReadResult } from '../client.ts';
import type { TouchRequest } from '../request/contract.ts';
import type { ClientResponse } from '../responses.ts';
import { Failed, type Flow } from '../flow/flow.ts';
import { needsOwnersToBeAbsent } from '../request/precondition.ts';
import { fromOwners } from '../request/quorum.ts';
import type { Run } from '../request/run.ts';

interface NewExpiry {
  readonly expiresAtMs: number;
  /** How far into the request the expiry was chosen. Another touch may have set a later one since. */
  readonly chosenMs: number;
  /** Touches only the values of these writes. */
  readonly only?: readonly WriteId[];
}

/** Gives a key's values a new expiry (rule 33). */
export function* touch(run: Run<TouchRequest>, quorum: Quorum = run.request.quorum): Flow<ClientResponse> {
  const read = yield* setExpiry(run, quorum, { expiresAtMs: run.request.expiresAtMs, chosenMs: 0 });
  const values = run.valuesShown(read);
  if (values.length === 0 && needsOwnersToBeAbsent(read)) return yield* touch(run, fromOwners(quorum));
  return { kind: 'read', read, values };
}

/**
 * Reads the key, and replicates it with a new expiry. It does so even if nothing
 * changes, because an earlier touch may have reached fewer than W replicas.
 */
export function setExpiry(
  run: Run,
  quorum: Quorum,
  { expiresAtMs, chosenMs, only }: NewExpiry,
): Flow<ReadResult> {
  return run.acrossReapRounds(function* () {
    const stored = yield* run.read(quorum);
    // A reap round may be removing what expired CLOCK_ERROR_MS ago, and its tombstone would win over the touch.
    const atMs = run.atMs + Math.max(0, Math.floor(run.elapsedMs - CLOCK_ERROR_MS / 2));
    const live = stored.state.siblings.find((sibling) => !sibling.deleted && !hasExpired(sibling, atMs));
    const sent = run.interrupted?.outdated;
    const state =
      sent === undefined
        ? touched(stored.state, atMs, expiresAtMs, run.elapsedMs - chosenMs, only)
        : touchedLike(stored.state, sent.state, atMs);
    if (state === undefined) throw new Failed(run.interrupted?.failure ?? { code: 'history_full' });
    const read = { ...stored, state, atMs };
    if (live !== undefined) yield* run.writeExpiry(quorum, read, live);
    return read;
  });
}
