import { LAST_WRITE_WINS } from '@circlet/api/codes.ts';
import { must } from '@circlet/shared/assert.ts';
import { plainTtl } from '@circlet/shared/causality/ttl.ts';
import { crc32 } from '../../node/builtins.ts';
import type { KeptTtl } from '../../core/client.ts';
import { classify } from '../../core/kinds/classify.ts';
import type { ClientResponse } from '../../core/responses.ts';
import { historyFull } from '../history-full.ts';
import { invalidParameter } from '../problems.ts';
import { submit, nowMs, withoutClock } from './submit.ts';
import { resultOfRead, resultOfOutcome } from './results.ts';
import { NO_BODY, markerOf, checkRetryable } from './identity.ts';
import type { ObjectWrite, ObjectResult, ObjectServiceOptions } from './contract.ts';

/** Gives a write its kind, id and timestamp, submits it once, and converts the response. */
export async function writeObject(options: ObjectServiceOptions, write: ObjectWrite): Promise<ObjectResult> {
  if (write.replaces === true && write.clientContext !== undefined)
    throw invalidParameter(
      'replace',
      'A put cannot have both replace and a context. Send the context to replace only the values that you have read, or replace to overwrite all values.',
    );
  checkRetryable(write);
  const { key, quorum, body = NO_BODY, ttlSeconds, returnValue } = write;
  const writtenAtMs = nowMs(options);
  if (writtenAtMs === undefined) return withoutClock(options, 'write', quorum);

  const isDelete = write.method === 'DELETE';
  const context = write.clientContext?.context;
  const isLww = write.reconcile === LAST_WRITE_WINS;
  const marker = markerOf(write);
  const writeKind = classify({
    isDelete,
    context,
    condition: write.condition,
    replace: write.replaces === true ? { marker, isRetry: write.isRetry === true } : undefined,
    keepsTtl: write.keepsTtl === true,
    isLww,
    mayOverwrite: write.mayOverwrite ?? (() => false),
  });
  // All attempts with one Idempotency-Key share an id, except that each attempt at a replace needs its own (rule 43).
  const shared = writeKind.kind === 'replace' ? undefined : marker;
  const ticket = shared === undefined ? options.writeNumbers.issue(key) : undefined;
  const request = {
    kind: 'write' as const,
    key,
    quorum,
    writeKind,
    write: {
      writeId: must(shared ?? ticket, 'a write has an id').writeId,
      keyed: shared !== undefined,
      isSequenced: shared?.isSequenced === true,
      deleted: isDelete,
      writtenAtMs,
      packedTtl: plainTtl(ttlSeconds ?? write.defaultTtlSeconds),
      check: crc32(body),
      body,
    },
    context,
    isLww,
    keepsTtl: write.keepsTtl === true ? keptTtlOf(write) : undefined,
    returnValue,
  };
  const response = await submit(options, request, write);
  ticket?.complete(response);

  if (response.kind === 'read') return await resultOfReadBack(options, write, response);
  if (response.kind === 'failed' && response.failure.code === 'history_full')
    return { kind: 'failed', problem: historyFull(write.idempotency) };
  return resultOfOutcome(options, key, response, 'write', !isDelete);
}

function keptTtlOf(write: ObjectWrite): KeptTtl {
  const { ttlSeconds = 0 } = write;
  return { endlessTtl: plainTtl(ttlSeconds), endlessId: markerOf({ ...write, ttlSeconds })?.writeId };
}

/** Converts the outcome of a write that returns the key's values. */
async function resultOfReadBack(
  options: ObjectServiceOptions,
  write: ObjectWrite,
  { read, isReplayed, hasSibling }: Extract<ClientResponse, { readonly kind: 'read' }>,
): Promise<ObjectResult> {
  const result = await resultOfRead(options, write, read, 'write');
  if (result.kind === 'failed') return result;
  const { status, token, etag } = result.representation;
  // The value was deleted before it was read back. A 404 would wrongly suggest that the write did not
  // happen.
  if (status === 404) return { kind: 'done', token, etag, isReplayed };
  return { ...result, isReplayed, hasSibling };
}
