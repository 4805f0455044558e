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
import type { ObjectWrite, ObjectResult, ObjectServiceOptions, WriteOutcome } from './contract.ts';

/** Assigns the write id, submits the write and converts the outcome. */
export async function submitWrite(options: ObjectServiceOptions, write: ObjectWrite): Promise<ObjectResult> {
  checkRetryable(write);
  const atMs = nowMs(options);
  if (atMs === undefined) return withoutClock(options, 'write', write.quorum);
  if (write.keepsTtl !== true) return await submitAt(options, write, atMs);
  const kept = await keepingTtl(options, write, atMs);
  return kept.kind === 'kept' ? await submitAt(options, kept.write, atMs) : kept;
}

async function submitAt(
  options: ObjectServiceOptions,
  write: ObjectWrite,
  atMs: number,
): Promise<ObjectResult> {
  const { writeId, complete } = ticketFor(options, write);
  const request = writeRequest(write, writeId, atMs);
  const response = needsLastWriteRead(write)
    ? await submitLastWriteWins(options, write, request)
    : await submit(options, request, write);
  complete(response);
  if (response.kind === 'read') return await resultOfReadBack(options, write, response);
  if (response.kind === 'failed' && response.failure.code === 'history_full')
    return { kind: 'failed', problem: historyFull(write.idempotency) };
  // A retryable `lww` put can leave the previous winner beside it, and its own ETag would then match
  // nothing.
  const mayLeaveWinner = replacesUnread(write) && request.write.keyed;
  const hasOwnEtag = write.method === 'PUT' && !mayLeaveWinner;
  const result = resultOfOutcome(options, write.key, response, 'write', hasOwnEtag);
  const deleted = response.kind === 'written' ? response.deleted : undefined;
  if (result.kind !== 'done' || deleted === undefined) return result;
  return { ...result, existed: (await valuesShown(options, write, deleted)).length > 0 };
}

/** Converts the outcome of a write that returns the key's values. */
async function resultOfReadBack(
  options: ObjectServiceOptions,
  write: ObjectWrite,
  { read, isReplayed, hasSibling }: Extract<WriteOutcome, { readonly kind: 'read' }>,
): Promise<ObjectResult> {
  const result = await resultOfRead(options, write, read, 'write');
  if (result.kind === 'failed') return result;
  const { status, token, etag } = result.representation;
  // The value was deleted before it was read back. A 404 would wrongly suggest that the write did not
  // happen.
  if (status === 404) return { kind: 'done', token, etag, isReplayed };
  return { ...result, isReplayed, hasSibling };
}

function writeRequest(write: ObjectWrite, writeId: WriteId, atMs: number): WriteSubmission {
  const body = write.body ?? NO_BODY;
  const replace = isCausalReplace(write) ? { marker: markerOf(write), isRetry: write.isRetry } : undefined;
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
