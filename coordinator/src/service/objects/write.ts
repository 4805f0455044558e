import { plainTtl } from '@circlet/shared/causality/ttl.ts';
import type { WriteId } from '@circlet/shared/causality/write-id.ts';
import { crc32 } from '../../node/builtins.ts';
import type { WriteSubmission } from '../port.ts';
import { historyFull } from '../history-full.ts';
import { submit, nowMs, withoutClock } from './submit.ts';
import { resultOfRead, resultOfOutcome, valuesShown } from './results.ts';
import { keepingTtl } from './expiry.ts';
import { needsLastWriteRead, replacesUnread, submitLastWriteWins } from './last-write-wins.ts';
import { NO_BODY, ticketFor, markerOf, isCausalReplace, checkRetryable } from './identity.ts';
import type { ObjectWrite, ObjectResult, ObjectServiceOptions } from './contract.ts';

/** Assigns the write id, submits the write and converts the outcome. */
export async function submitWrite(options: ObjectServiceOptions, write: ObjectWrite): Promise<ObjectResult> {
  checkRetryable(write);
  const atMs = nowMs(options);
  if (atMs === undefined) return withoutClock(options, 'write', write.quorum);
  const { key } = write;
  const kept = write.keepsTtl === true ? await keepingTtl(options, write, atMs) : undefined;
  if (kept !== undefined && 'kind' in kept) return kept;
  const body = write.body ?? NO_BODY;
  const { writeId, complete } = ticketFor(options, write);
  const replace = isCausalReplace(write) ? { marker: markerOf(write), isRetry: write.isRetry } : undefined;
  const request = writeRequest(kept ?? write, body, writeId, atMs, replace);
  const response = needsLastWriteRead(write)
    ? await submitLastWriteWins(options, write, request)
    : await submit(options, request, write);
  complete(response);
  if (response.kind === 'failed' && response.failure.code === 'history_full') {
    return { kind: 'failed', problem: historyFull(write.idempotency) };
  }
  // A retryable `lww` put can leave the previous winner beside it, and its own ETag would then match
  // nothing.
  const hasOwnEtag = write.method === 'PUT' && !(replacesUnread(write) && request.write.keyed);
  if (response.kind !== 'read') {
    const result = resultOfOutcome(options, key, response, 'write', hasOwnEtag);
    if (result.kind !== 'done' || response.kind !== 'written' || response.deleted === undefined)
      return result;
    return { ...result, existed: (await valuesShown(options, write, response.deleted)).length > 0 };
  }
  const result = await resultOfRead(options, write, response.read, 'write');
  if (result.kind === 'failed') return result;
  const { isReplayed, hasSibling } = response;
  if (result.representation.status !== 404) return { ...result, isReplayed, hasSibling };
  // The value was deleted before it was read back. A 404 would wrongly suggest that the write did not
  // happen.
  return { kind: 'done', token: result.representation.token, etag: result.representation.etag, isReplayed };
}

function writeRequest(
  write: ObjectWrite,
  body: Uint8Array,
  writeId: WriteId,
  atMs: number,
  replace: WriteSubmission['replace'],
): WriteSubmission {
  const { key, quorum, method, ttlSeconds, clientContext, condition, returnValue } = write;
  const idempotency = replace === undefined ? write.idempotency : undefined;
  return {
    kind: 'write',
    key,
    quorum,
    write: {
      writeId,
      keyed: idempotency !== undefined,
      isSequenced: idempotency?.sequence !== undefined,
      deleted: method === 'DELETE',
      writtenAtMs: atMs,
      packedTtl: write.keptTtl ?? plainTtl(ttlSeconds ?? write.defaultTtlSeconds),
      check: crc32(body),
      body,
    },
    context: clientContext?.context,
    condition,
    returnValue,
    replace,
  };
}
