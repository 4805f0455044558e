import { abortError } from '@circlet/client/errors.ts';
import { isTransient } from '@circlet/client/final-refusal.ts';
import { CircletError } from '@circlet/client/index.ts';
import { codeOf } from '../support/client-results.ts';
import { isGrantedLock } from '../support/locks.ts';
import { isInterruption, withRetry } from '../support/with-retry.ts';
import type { AutoBatching } from './auto-batching.ts';
import { Batches, operationBytes, OPERATIONS_BYTES_MAX } from './batches.ts';
import { unexpired } from './expiry.ts';
import { RepeatCounter, idempotencyKey, identityOf, keyDigest } from './idempotency.ts';
import { type AnyRecord, type ImportRecord, putsOf } from './read/record.ts';
import type { Item, Send, SendResult } from './sender.ts';
import { Semaphore } from './semaphore.ts';
import type { Tally } from './report/tally.ts';

export interface ImportOptions {
  /** The bucket of the records that name none. */
  readonly bucket: string;
  /** Records up to this number were settled by an earlier run. */
  readonly skip: number;
  readonly concurrency: number;
  /** Records in one request. */
  readonly batch: number;
  /**
   * With it, only some records share a request, and none waits for more input. A batch counts as one concurrent request
   * for each of its records, up to {@link BATCH_WEIGHT}. It needs `inOrder`.
   */
  readonly auto?: AutoBatching | undefined;
  /** Send the records of one key sequentially, in input order. */
  readonly inOrder?: boolean;
  /** Count each exported TTL from now, even if the value has expired. */
  readonly restartTtls?: boolean;
  readonly retryForMs: number;
  readonly send: Send;
  readonly tally: Tally;
  readonly onStored?: (record: ImportRecord) => void;
  readonly onFailed: (record: AnyRecord, error: CircletError | undefined) => void;
  /** Stops the import: requests in flight are awaited, and no new ones start. */
  readonly stop: AbortSignal;
}

/** The records of one chunk of the input. */
export interface Chunk {
  readonly records: readonly AnyRecord[];
  readonly bytesBefore: number;
  readonly bytesAfter: number;
}

export type Ending =
  | { readonly kind: 'finished' }
  | { readonly kind: 'stopped' }
  /** No write succeeded for a whole retry period. */
  | { readonly kind: 'unavailable'; readonly error: CircletError }
  /** The cluster refused a record for a reason that applies to all records. */
  | { readonly kind: 'refused'; readonly error: CircletError };

/**
 * The minimum time without a success before the cluster counts as unavailable, however short `--retry-for`
 * is.
 */
const GIVE_UP_MS_MIN = 5_000;
/** Measured: eight batches of 100 saturate a small cluster, as 64 single requests do. With 64 batches it refuses most. */
export const BATCH_WEIGHT = 8;

/**
 * Sends records with bounded concurrency until each is settled: acknowledged, or failed and passed to
 * `onFailed`. It keeps nothing of settled records, so its memory does not grow with the input.
 */
export class Importer {
  readonly #options: ImportOptions;
  readonly #slots: Semaphore;
  readonly #batches: Batches<Item>;
  readonly #sameRecords = new RepeatCounter();
  readonly #sameKeys = new RepeatCounter();
  /** Fires when no new attempt should begin, for whatever reason. */
  readonly #halt = new AbortController();
  /** The numbers of the records that are read but not settled, in ascending order. */
  readonly #unsettled = new Set<number>();
  readonly #running = new Set<Promise<void>>();
  /** With `inOrder`: the keys of the batch that is being gathered, and the last running unit of each key. */
  readonly #keysInBatch = new Set<string>();
  readonly #lastOfKey = new Map<string, Promise<void>>();
  #lastBucket: string | undefined;
  #ending: Ending = { kind: 'finished' };
  #successes = 0;
  #lastSuccessMs = performance.now();

  constructor(options: ImportOptions) {
    this.#options = options;
    this.#slots = new Semaphore(options.concurrency);
    this.#batches = new Batches({ operations: options.batch, bytes: OPERATIONS_BYTES_MAX }, ({ record }) =>
      operationBytes(record.bucket ?? options.bucket, record.key, valueBytes(record)),
    );
    if (options.stop.aborted) this.#end({ kind: 'stopped' });
    else options.stop.addEventListener('abort', () => this.#end({ kind: 'stopped' }), { once: true });
  }

  /** Fires when the input need not be read any further. */
  get halted(): AbortSignal {
    return this.#halt.signal;
  }

  /** All records up to this number are settled. */
  get settledUpTo(): number {
    const [first] = this.#unsettled;
    return first === undefined ? this.#options.tally.read : first - 1;
  }

  /** The number of records that are read but not settled. */
  get unsettled(): number {
    return this.#unsettled.size;
  }

  async run(chunks: AsyncIterable<Chunk>): Promise<Ending> {
    let readAll = false;
    try {
      for await (const chunk of chunks) {
        await this.#take(chunk);
        if (this.#halt.signal.aborted) break;
      }
      readAll = !this.#halt.signal.aborted;
    } finally {
      // Even if the input fails, store and count the records already read before reporting.
      await this.#flush();
      await Promise.all(this.#running);
    }
    // If every record was read and settled, the import finished, even if a stop or a give-up came at the very
    // end.
    return readAll && this.#unsettled.size === 0 ? { kind: 'finished' } : this.#ending;
  }

  async #take({ records, bytesBefore, bytesAfter }: Chunk): Promise<void> {
    const { tally, skip } = this.#options;
    for (const [i, record] of records.entries()) {
      if (this.#halt.signal.aborted) return;
      tally.read = record.number;
      tally.position = bytesBefore + ((bytesAfter - bytesBefore) * (i + 1)) / records.length;
      // Skipped records get idempotency keys too, because the keys of later records depend on them.
      const item = record.kind === 'record' ? this.#withIdempotencyKeys(record) : undefined;
      if (record.number <= skip) {
        tally.skipped++;
      } else if (item === undefined) {
        tally.recordFailure('malformed');
        this.#options.onFailed(record, undefined);
      } else if (item.record.atomic !== undefined && putsOf(item.record).some(isGrantedLock)) {
        tally.locks++;
      } else {
        this.#unsettled.add(record.number);
        await this.#add(item);
      }
    }
    // The next chunk of a pipe may be long in coming.
    if (this.#options.auto !== undefined) await this.#flush();
  }

  async #add(item: Item): Promise<void> {
    const { inOrder, auto } = this.#options;
    const { record } = item;
    const key = nameOf(record);
    if (this.#keysInBatch.has(key)) await this.#flush();
    if (auto !== undefined) {
      // The buckets of one unit would go one after the other.
      if (record.bucket !== this.#lastBucket) await this.#flush();
      this.#lastBucket = record.bucket;
      // A record that waits for an earlier one of its key would hold up a whole batch.
      if (!auto.takes(record) || this.#lastOfKey.has(key)) return await this.#launch([item]);
    }
    if (inOrder === true) this.#keysInBatch.add(key);
    for (const unit of this.#batches.add(item)) await this.#launch(unit);
  }

  async #flush(): Promise<void> {
    for (const unit of this.#batches.flush()) await this.#launch(unit);
  }

  #withIdempotencyKeys(record: ImportRecord): Item {
    const { bucket = this.#options.bucket } = record;
    // No key contains a NUL, so an atomic key never counts as a repeat of the ordinary one.
    const key = record.atomic === undefined ? record.key : `\0${record.key}`;
    if (this.#sameKeys.count(keyDigest(`${bucket}\0${key}`)) > 0) this.#options.tally.repeatedKeys++;
    const idempotencyKeys = putsOf(record).map((put) => {
      const identity = identityOf({ bucket, key, ...put });
      return idempotencyKey(identity, this.#sameRecords.count(identity));
    });
    return { record, idempotencyKeys };
  }

  /** Waits for free slots, then starts the unit without awaiting it. */
  async #launch(unit: readonly Item[]): Promise<void> {
    const slots = this.#options.auto === undefined ? 1 : Math.min(unit.length, BATCH_WEIGHT);
    for (let i = 0; i < slots; i++) await this.#slots.acquire();
    const keys = this.#options.inOrder === true ? unit.map(({ record }) => nameOf(record)) : [];
    const earlier = keys.flatMap((key) => this.#lastOfKey.get(key) ?? []);
    const settled =
      earlier.length === 0 ? this.#settle(unit) : Promise.all(earlier).then(() => this.#settle(unit));
    const running = settled.finally(() => {
      for (const key of keys) if (this.#lastOfKey.get(key) === running) this.#lastOfKey.delete(key);
      this.#running.delete(running);
      for (let i = 0; i < slots; i++) this.#slots.release();
    });
    this.#running.add(running);
    for (const key of keys) {
      this.#keysInBatch.delete(key);
      this.#lastOfKey.set(key, running);
    }
  }

  async #settle(unit: readonly Item[]): Promise<void> {
    const { tally, retryForMs } = this.#options;
    const successesBefore = this.#successes;
    let pending: readonly Pending[] = [];
    const attempt = async (): Promise<void> => {
      if (this.#halt.signal.aborted) throw abortError(this.#halt.signal);
      pending = await this.#attempt(pending.length === 0 ? unit : pending.map(({ item }) => item));
      const [first] = pending;
      if (first !== undefined) throw first.error;
    };
    const onRetry = (error: CircletError): void => {
      tally.retries += pending.length;
      tally.trouble = codeOf(error);
    };
    try {
      await withRetry(attempt, retryForMs, { signal: this.#halt.signal, onRetry, isUnderWay: true });
    } catch (error) {
      if (isInterruption(error)) return;
      if (!(error instanceof CircletError)) throw error;
      for (const each of pending) this.#fail(each.item.record, each.error);
      if (this.#successes === successesBefore) this.#considerGivingUp(error);
    }
  }

  /**
   * Sends the items once. Settles those with a final result, and returns the rest with their retryable
   * errors.
   */
  async #attempt(unit: readonly Item[]): Promise<Pending[]> {
    const { tally, send } = this.#options;
    const items = this.#withoutExpired(unit);
    const startedMs = performance.now();
    const results = await resultsOf(send, items);
    const retryable: Pending[] = [];
    let succeeded = false;
    for (const [i, item] of items.entries()) {
      const result = results[i];
      if (typeof result === 'string') {
        succeeded = true;
        if (result !== 'stored') tally[result === 'lock' ? 'locks' : result]++;
        if (result !== 'present' && result !== 'lock') {
          tally.stored++;
          tally.bytes += valueBytes(item.record);
          this.#options.onStored?.(item.record);
        }
        this.#unsettled.delete(item.record.number);
      } else if (result !== undefined) {
        tally.recordError(codeOf(result));
        if (affectsAllRecords(result) && !this.#mayPass(result)) {
          this.#end({ kind: 'refused', error: result });
          throw abortError(this.#halt.signal);
        }
        if (this.#mayPass(result)) retryable.push({ item, error: result });
        else this.#fail(item.record, result);
      }
    }
    if (succeeded) {
      this.#successes++;
      this.#lastSuccessMs = performance.now();
      tally.recordSuccess(this.#lastSuccessMs - startedMs);
    }
    return retryable;
  }

  /** Counts the values that have expired, and settles the records that have no others. */
  #withoutExpired(items: readonly Item[]): Item[] {
    const { tally, restartTtls } = this.#options;
    const nowMs = Date.now();
    return items.flatMap((item) => {
      const rest = unexpired(item, nowMs, restartTtls);
      tally.expiredValues += item.idempotencyKeys.length - (rest?.idempotencyKeys.length ?? 0);
      if (rest !== undefined) return [rest];
      tally.expired++;
      this.#unsettled.delete(item.record.number);
      return [];
    });
  }

  /** After a success the URL is known to be right. A proxy's limit on the size of a body stays, however. */
  #mayPass(error: CircletError): boolean {
    return error.retryable || (this.#successes > 0 && error.status !== 413 && isTransient(error));
  }

  #fail(record: ImportRecord, error: CircletError): void {
    this.#options.tally.recordFailure(codeOf(error));
    if (this.#mayPass(error) || (error.status ?? 0) >= 500) this.#options.tally.retryable++;
    this.#options.onFailed(record, error);
    this.#unsettled.delete(record.number);
  }

  /**
   * Ends the import if a unit ran out of retries while no other succeeded: later units would only wait as
   * long.
   */
  #considerGivingUp(error: CircletError): void {
    if (!this.#mayPass(error)) return;
    if (performance.now() - this.#lastSuccessMs < GIVE_UP_MS_MIN) return;
    this.#end({ kind: 'unavailable', error });
  }

  #end(ending: Ending): void {
    if (this.#halt.signal.aborted) return;
    this.#ending = ending;
    this.#halt.abort();
  }
}

function nameOf({ bucket = '', key }: ImportRecord): string {
  return `${bucket}\0${key}`;
}

function valueBytes(record: ImportRecord): number {
  return putsOf(record).reduce((sum, { value }) => sum + value.length, 0);
}

interface Pending {
  readonly item: Item;
  readonly error: CircletError;
}

async function resultsOf(send: Send, items: readonly Item[]): Promise<SendResult[]> {
  try {
    return await send(items);
  } catch (error) {
    if (!(error instanceof CircletError)) throw error;
    return items.map(() => error);
  }
}

/**
 * Returns whether every other record would get this error too: a wrong option, a wrong address or no
 * permission.
 */
function affectsAllRecords(error: CircletError): boolean {
  return (
    ['unexpected_response', 'invalid_parameter'].includes(error.code) ||
    [401, 403, 404, 405].includes(error.status ?? 0)
  );
}
