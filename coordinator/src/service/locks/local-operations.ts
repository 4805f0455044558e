import type { AtomicOperations } from '@circlet/client/atomic/atomic-key.ts';
import { abortError, CircletError } from '@circlet/client/errors.ts';
import { onAbort } from '@circlet/client/transport/abort.ts';
import type { Bounded } from '@circlet/client/transport/deadline.ts';
import type {
  Expiry as ClientExpiry,
  PatchOperation,
  PatchResult,
  RawPutOptions,
  ReadResult,
} from '@circlet/client/types.ts';
import { assert, must } from '@circlet/shared/assert.ts';
import { atomicKey } from '@circlet/shared/atomic/key.ts';
import { encodePatch } from '@circlet/shared/atomic/patch-codec.ts';
import { TIMEOUT_MS_DEFAULT, TIMEOUT_MS_MIN } from '@circlet/shared/protocol/limits.ts';
import { fullKey, type FullKey } from '@circlet/shared/ring/key.ts';
import type { Condition } from '../../core/client.ts';
import { encodeBody } from '../../core/request/body.ts';
import {
  type AtomicChange,
  type AtomicGetResult,
  type AtomicService,
  type AtomicTarget,
  DELETION,
} from '../atomic-service.ts';
import type { Buckets } from '../buckets/buckets.ts';
import type { HttpLimits } from '../limits.ts';
import type { Expiry } from '../part.ts';
import type { CoordinatorPort } from '../port.ts';
import { NOT_READY, type Problem, Refused, withOutcome } from '../problems.ts';

export interface LocalOperationsOptions {
  readonly port: Pick<CoordinatorPort, 'watch'>;
  readonly service: AtomicService;
  readonly buckets: Buckets;
  readonly limits: HttpLimits;
  /** Whole milliseconds since the Unix epoch. Undefined while the time is not known. */
  readonly nowMs: () => number | undefined;
}

/**
 * Lets the client's code for locks run inside the coordinator. Writes have no Idempotency-Key, so they share the
 * coordinator's few receipts. A signal does not interrupt a write, because only its result lets the caller undo it.
 */
export function localOperations({
  port,
  service,
  buckets,
  limits,
  nowMs,
}: LocalOperationsOptions): AtomicOperations {
  const write = async (
    bucket: string,
    key: string,
    change: Partial<AtomicChange>,
    options: RawPutOptions = {},
  ): Promise<PatchResult> => {
    const condition = conditionOf(options);
    const result = await service.write(
      { ...targetOf(bucket, key, options), condition, principal: '', idempotency: undefined, isRetry: false },
      { ...DELETION, ttlSeconds: options.ttlSeconds, keepsTtl: options.keepTtl === true, ...change },
    );
    if (result.kind === 'failed') throw errorOf(withOutcome(result.problem));
    const { etag, revision, counter } = result.written;
    return { ...NO_VERSION, etag, revision, counter, ...expiryOf(result.expiry) };
  };

  return {
    get: async (bucket, key, options = {}) => readResultOf(await service.get(targetOf(bucket, key, options))),
    delete: (bucket, key, options) => write(bucket, key, { kind: 'delete' }, options),
    touch: (bucket, key, options) => write(bucket, key, { kind: 'touch' }, options),

    put(bucket, key, value, options) {
      const meta = Object.entries(options?.meta ?? {});
      const content = encodeBody({ contentType: 'application/json', meta, value: Buffer.from(value) });
      return write(bucket, key, { kind: 'put', content }, options);
    },

    async patch(bucket, key, operations, options) {
      assert(!(operations instanceof Uint8Array), 'a queue does not encode its patches');
      const name = fullKey(Buffer.from(bucket), Buffer.from(key));
      const rules =
        buckets.cachedRulesFor(name) ?? (await buckets.rulesFor(name, 'write').catch(asClientError));
      const valueBytesMax = Math.min(limits.valueBytes, rules.valueBytesMax);
      return await write(
        bucket,
        key,
        { kind: 'patch', content: patchOf(operations), valueBytesMax },
        options,
      );
    },

    async *watch(bucket, options = {}) {
      const key = must(options.key, 'the key of a lock');
      const atMs = nowMs();
      if (atMs === undefined) throw errorOf(NOT_READY);
      const watch = port.watch({ key: storedKey(bucket, key), isPrefix: false, cursor: undefined, atMs });
      const unsubscribe = onAbort(options.signal, () => watch.close());
      try {
        for (let batch = await watch.next(atMs); batch !== undefined; batch = await watch.next(nowMs())) {
          const result = batch.events.findLast((event) => event.kind === 'change')?.result;
          if (result !== undefined && result.kind !== 'read') {
            const read = result.kind === 'found' ? service.resultOfValue(result, result.atMs) : result;
            yield { type: 'change', key, expiresInMs: [], ...readResultOf(read) };
          }
          yield { type: 'cursor', cursor: batch.cursor, current: batch.isCurrent, ageMs: 0 };
        }
      } finally {
        unsubscribe();
        watch.close();
      }
    },
  };
}

const NO_VERSION = { context: undefined, etag: undefined, traceId: undefined };

/** The error is not transient, so it ends a wait, and the HTTP client can turn to another coordinator. */
function errorOf(problem: Problem): CircletError {
  const { detail, code, outcome } = problem;
  return new CircletError(detail, { code, outcome, cause: new Refused(problem) });
}

function asClientError(error: unknown): never {
  throw error instanceof Refused ? errorOf(error.problem) : error;
}

function storedKey(bucket: string, key: string): FullKey {
  return atomicKey(Buffer.from(bucket), Buffer.from(key));
}

function targetOf(bucket: string, key: string, { signal, endsAtMs = Infinity }: Bounded): AtomicTarget {
  if (signal?.aborted) throw abortError(signal);
  const leftMs = Math.max(TIMEOUT_MS_MIN, Math.floor(endsAtMs - performance.now()));
  return { key: storedKey(bucket, key), timeoutMs: Math.min(TIMEOUT_MS_DEFAULT, leftMs) };
}

function conditionOf({ ifMatch, ifAbsent }: RawPutOptions): Condition | undefined {
  if (ifMatch !== undefined) return { kind: 'matches', etags: [ifMatch] };
  return ifAbsent ? { kind: 'absent' } : undefined;
}

function patchOf(operations: readonly PatchOperation[]): Uint8Array {
  return encodePatch(
    operations.map((operation) => {
      const { path = [] } = operation;
      if (operation.op === 'set') return { op: 'set', path, json: JSON.stringify(operation.value) };
      assert(operation.op === 'unset', 'a queue only sets and unsets places');
      return { op: 'unset', path };
    }),
  );
}

function readResultOf(result: AtomicGetResult): ReadResult {
  if (result.kind === 'failed') throw errorOf(result.problem);
  if (result.kind === 'absent') return { ...NO_VERSION, siblings: [], omitted: 0 };
  const { part } = result;
  const only = { ...part, ...expiryOf(part), meta: Object.fromEntries(part.meta), lastModified: undefined };
  return { ...NO_VERSION, etag: part.etag, revision: BigInt(part.revision), siblings: [only], omitted: 0 };
}

function expiryOf({ ttlSeconds, expiresAtMs }: Expiry): ClientExpiry {
  return {
    ttlSeconds,
    expiresAt: expiresAtMs === undefined ? undefined : new Date(expiresAtMs).toISOString(),
  };
}
