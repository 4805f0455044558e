import { crc32 } from '@circlet/shared/hash/crc32.ts';
import { LAST_WRITE_WINS } from '@circlet/shared/api/codes.ts';
import { must } from '@circlet/shared/assert.ts';
import type { Context, Marker } from '@circlet/shared/causality/context.ts';
import { secondsLeft } from '@circlet/shared/causality/expiry.ts';
import { union } from '@circlet/shared/causality/history.ts';
import { endOf, plainTtl, SHORTENINGS_MAX } from '@circlet/shared/causality/ttl.ts';
import { TIMEOUT_MS_MIN } from '@circlet/shared/protocol/limits.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { KeptTtl, Quorum, ReadResult } from '../core/client.ts';
import { classify } from '../core/kinds/classify.ts';
import { needsOwnersToBeAbsent } from '../core/request/precondition.ts';
import { fromOwners, withTimeout } from '../core/request/quorum.ts';
import type { ClientResponse } from '../core/responses.ts';
import { problemWithoutClock } from './clock-unknown.ts';
import { historyFull } from './history-full.ts';
import type {
  ClientContext,
  Explainable,
  ObjectGet,
  ObjectResult,
  ObjectServiceOptions,
  ObjectTouch,
  ObjectWrite,
  ReadOutcome,
} from './objects/contract.ts';
import { isNotFound, resultOfOutcome, resultOfRead } from './objects/results.ts';
import type { Submission } from './port.ts';
import { invalidParameter, type Problem } from './problems.ts';
import { keyedWriteId } from './write-id.ts';

/** A tombstone's body is empty. */
const NO_BODY = new Uint8Array(0);

const NOTHING_TO_TOUCH: Problem = {
  code: 'not_found',
  reason: 'no_value',
  detail: 'No value is stored under this key, and a touch does not create one.',
};

const SHORTENED_TOO_OFTEN: Problem = {
  code: 'history_full',
  detail: `Touches have shortened the expiry of this value ${SHORTENINGS_MAX} times, which is the limit; nothing was written. Put the value again with the new TTL.`,
};

/** Runs gets, puts, deletes and touches of single keys, independently of HTTP. */
export class ObjectService {
  private readonly options: ObjectServiceOptions;

  constructor(options: ObjectServiceOptions) {
    this.options = options;
  }

  /** Reads a key and returns what the client should see of it. */
  async get(get: ObjectGet): Promise<ObjectResult> {
    const { key, quorum, clientContext, seen } = get;
    const beganMs = this.options.monotonicMs();
    const atMs = this.nowMs();
    if (atMs === undefined) return this.withoutClock('get', quorum);
    const request = { kind: 'get' as const, key, quorum, atMs, atLeast: both(clientContext?.context, seen) };
    const response = await this.submit(request, get);
    if (response.kind !== 'read') {
      const failed = resultOfOutcome(this.options, key, response, 'get');
      return get.reconcile === LAST_WRITE_WINS ? withoutOwnersDown(failed) : failed;
    }
    const { read } = response;
    const found = resultOfRead(this.options, get, read, 'get');
    const result = found instanceof Promise ? await found : found;
    if (isNotFound(result) && needsOwnersToBeAbsent(read)) {
      const leftMs = Math.max(
        TIMEOUT_MS_MIN,
        Math.floor(quorum.timeoutMs - (this.options.monotonicMs() - beganMs)),
      );
      return await this.get({ ...get, quorum: withTimeout(fromOwners(quorum), leftMs) });
    }
    return withPartial(result, read);
  }

  /**
   * Gives a put or delete its kind, id and timestamp, submits it once, and converts the response. Throws Refused
   * if the write has an Idempotency-Key but could not be retried safely.
   */
  async write(write: ObjectWrite): Promise<ObjectResult> {
    if (write.replaces === true && write.clientContext !== undefined)
      throw invalidParameter(
        'replace',
        'A put cannot have both replace and a context. Send the context to replace only the values that you have read, or replace to overwrite all values.',
      );
    checkRetryable(write);
    const { key, quorum, body = NO_BODY, ttlSeconds, returnValue } = write;
    const writtenAtMs = this.nowMs();
    if (writtenAtMs === undefined) return this.withoutClock('write', quorum);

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
    const ticket = shared === undefined ? this.options.writeNumbers.issue(key) : undefined;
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
    const response = await this.submit(request, write);
    ticket?.complete(response);

    if (response.kind === 'read') return await this.resultOfReadBack(write, response);
    if (response.kind === 'failed' && response.failure.code === 'history_full')
      return { kind: 'failed', problem: historyFull(write.idempotency) };
    return resultOfOutcome(this.options, key, response, 'write', !isDelete);
  }

  /** Gives a key's values a new expiry. */
  async touch(touch: ObjectTouch): Promise<ObjectResult> {
    const { key, quorum, ttlSeconds } = touch;
    const atMs = this.nowMs();
    if (atMs === undefined) return this.withoutClock('write', quorum);
    const expiresAtMs = ttlSeconds === 0 ? Number.POSITIVE_INFINITY : atMs + ttlSeconds * 1000;
    const isLww = touch.reconcile === LAST_WRITE_WINS;
    const response = await this.submit({ kind: 'touch', key, quorum, atMs, expiresAtMs, isLww }, touch);
    if (response.kind === 'failed' && response.failure.code === 'history_full')
      return { kind: 'failed', problem: SHORTENED_TOO_OFTEN };
    if (response.kind !== 'read') return resultOfOutcome(this.options, key, response, 'write');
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

  /** Decodes a client's context token. Throws Refused unless the token was issued for this key. */
  verifyContext(key: FullKey, token: string | undefined): ClientContext | undefined {
    return token === undefined ? undefined : { token, context: this.options.tokens.accept(key, token) };
  }

  /** Converts a read that a watch has made into what a get would return. */
  resultOfRead(
    get: Pick<ObjectGet, 'key' | 'bytesMax' | 'reconcile'>,
    read: ReadResult,
  ): ReadOutcome | Promise<ReadOutcome> {
    return resultOfRead(this.options, get, read, 'get');
  }

  /**
   * Passes a request to the state machine. A rejection is a bug in the pod, and a write may already have been
   * sent by then.
   */
  private async submit(request: Submission, { client, reports }: Explainable): Promise<ClientResponse> {
    try {
      const { port, isForRegistry } = this.options;
      const isExplained = reports !== undefined;
      const response = await port.submit(
        isExplained || isForRegistry
          ? { ...request, ...(isExplained && { isExplained }), ...(isForRegistry && { isForRegistry }) }
          : request,
        client,
      );
      reports?.push(...(response.reports ?? []));
      return response;
    } catch (error) {
      this.options.alarm('submit_failed', error);
      const outcome = request.kind === 'get' ? undefined : 'unknown';
      return { kind: 'failed', failure: { code: 'internal', outcome } };
    }
  }

  /** Converts the outcome of a write that returns the key's values. */
  private async resultOfReadBack(
    write: ObjectWrite,
    { read, isReplayed, hasSibling }: Extract<ClientResponse, { readonly kind: 'read' }>,
  ): Promise<ObjectResult> {
    const result = await resultOfRead(this.options, write, read, 'write');
    if (result.kind === 'failed') return result;
    const { status, token, etag } = result.representation;
    // The value was deleted before it was read back. A 404 would wrongly suggest that the write did not
    // happen.
    if (status === 404) return { kind: 'done', token, etag, isReplayed };
    return withPartial({ ...result, isReplayed, hasSibling }, read);
  }

  private nowMs(): number | undefined {
    const ms = this.options.nowMs();
    return ms === undefined ? undefined : Math.max(0, Math.floor(ms));
  }

  private withoutClock(request: 'get' | 'write', { r, w, sloppy }: Quorum): ObjectResult {
    const need = request === 'get' ? r : w;
    const problem = problemWithoutClock(this.options.port.cluster, request, need, sloppy ? 'any' : 'owners');
    return { kind: 'failed', problem };
  }
}

function withPartial(result: ObjectResult, { isPartial }: ReadResult): ObjectResult {
  return isPartial === true && result.kind === 'representation' ? { ...result, isPartial } : result;
}

/** `ownersDown` invites a write from an empty value, which an `lww` bucket would keep instead of the unread one. */
function withoutOwnersDown(result: ObjectResult): ObjectResult {
  if (result.kind !== 'failed') return result;
  const { ownersDown, ...problem } = result.problem;
  return ownersDown ? { ...result, problem: { ...problem, reason: 'lww_owners_down' } } : result;
}

/** Returns the bound for a read that must be at least as new as both contexts. */
function both(older: Context | undefined, newer: Context | undefined): Context | undefined {
  if (older === undefined || newer === undefined) return older ?? newer;
  return { ...older, history: union(older.history, newer.history) };
}

function keptTtlOf(write: ObjectWrite): KeptTtl {
  const { ttlSeconds = 0 } = write;
  return { endlessTtl: plainTtl(ttlSeconds), endlessId: markerOf({ ...write, ttlSeconds })?.writeId };
}

/** Returns what all attempts at a write share, or undefined if it has no Idempotency-Key. */
function markerOf(write: ObjectWrite): Marker | undefined {
  const {
    principal,
    key,
    method,
    body = NO_BODY,
    ttlSeconds,
    keepsTtl,
    replaces,
    condition,
    idempotency,
  } = write;
  if (idempotency === undefined) return undefined;
  const etags = condition?.etags;
  const context = write.clientContext?.token;
  const writeId = keyedWriteId({
    principal,
    key,
    method,
    idempotency,
    body,
    ttlSeconds,
    keepsTtl,
    replaces,
    context,
    etags,
  });
  return { writeId, isSequenced: idempotency.sequence !== undefined };
}

/**
 * Rejects a retryable delete that would remove whatever is stored. All attempts of a write must have the same
 * context (rule 1), but this one would read a new context each time. A retry would then replace writes
 * acknowledged since the first attempt, and two such writes, each retried on the other's side of a partition,
 * would replace each other.
 */
function checkRetryable({ method, idempotency, clientContext }: ObjectWrite): void {
  if (method !== 'DELETE' || idempotency === undefined || clientContext !== undefined) return;
  throw invalidParameter(
    'circlet_context',
    'With an Idempotency-Key, a DELETE also needs a Circlet-Context. Read the key and send its context. If the read returns no context, there is nothing to delete.',
  );
}
