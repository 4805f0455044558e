import {
  type BucketProperties,
  type CallOptions,
  CircletError,
  type RawClient,
  type ReadResult,
} from '@circlet/client/index.ts';
import { withOutcome } from '@circlet/client/errors.ts';
import { SIBLING_ROUNDS_MAX } from '../support/client-results.ts';
import type { AutoBatching } from './auto-batching.ts';
import { replacingKey } from './idempotency.ts';
import { BatchReader } from './reads.ts';
import { hasExpiry, type ImportRecord, type Put, putsOf } from './read/record.ts';
import { expires, hidesSiblings, holdsAll, type TargetBucket } from './target.ts';
import { orError, type Write, BatchWriter, type Written } from './writes.ts';

/** A record with the idempotency key of each of its values. */
export interface Item {
  readonly record: ImportRecord;
  readonly idempotencyKeys: readonly string[];
}

/**
 * `unchanged`: a read found the record there, and nothing was written. `unchecked`: it was acknowledged, but may be a
 * repeat of a value that has expired, and the token may not read it. `lock`: it is a lock, and was left out.
 */
export type SendResult = 'stored' | 'unchanged' | 'unchecked' | 'present' | 'lock' | CircletError;

/** Stores a unit of work: a result for each item in order, or throws for all of them. It may be repeated. */
export type Send = (items: readonly Item[]) => Promise<SendResult[]>;

/** The code of a record that an earlier import stored, and that was deleted or overwritten or has expired since. */
export const SUPERSEDED = 'superseded';

export interface SenderOptions {
  readonly bucket: string;
  /** What to do with a key that has other values: add a sibling, leave it alone, or replace them. */
  readonly mode: 'add' | 'ifAbsent' | 'replace';
  readonly isBatched: boolean;
  readonly auto?: AutoBatching | undefined;
  readonly quorum: CallOptions;
  readonly target: TargetBucket;
}

/** A record being sent. It is finished once it has a result. */
interface Job extends Item {
  result?: SendResult;
  /** The context that its writes replace. */
  context?: string | undefined;
  /** The cluster recognised one of its writes as a repeat, and stored nothing for it. */
  isRepeat?: boolean;
  /** With `--if-absent`: what an earlier attempt at this record has stored. */
  held?: ReadResult['siblings'];
}

interface JobWrite extends Write {
  readonly job: Job;
}

/** If the import ends before it has deleted the placeholder, it expires. */
const PLACEHOLDER_TTL_SECONDS = 600;

/** Writes records in the import's mode, and reads back those whose response leaves their state in doubt. */
export class Sender {
  readonly #client: RawClient;
  readonly #options: SenderOptions;
  readonly #reads: BatchReader;
  readonly #writes: BatchWriter;
  /** With `--if-absent`: the context of each record whose writes have begun and not yet succeeded, by its number. */
  readonly #begun = new Map<number, string | undefined>();
  /** False once the cluster has refused a read because the token lacks the right. */
  #mayRead = true;

  constructor(client: RawClient, options: SenderOptions) {
    this.#client = client;
    this.#options = options;
    this.#reads = new BatchReader(client, options.bucket, options.isBatched ? 4 : 1);
    this.#writes = new BatchWriter(client, options.bucket, options.quorum, options.auto);
  }

  readonly send: Send = async (items) => {
    const startedMs = performance.now();
    const jobs: Job[] = items.map(({ record, idempotencyKeys }) => ({ record, idempotencyKeys }));
    const { mode, target } = this.#options;
    if (mode === 'replace') await forEachOpenJob(jobs, (job) => this.#readToReplace(job));
    if (mode === 'ifAbsent') await forEachOpenJob(jobs, (job) => this.#readToCreate(job));
    await this.#putValues(jobs);
    if (jobs.some(isOpen)) {
      const bucket = await target.properties();
      // Where the last write wins, a delete would hide the values.
      const withDeletes = jobs.filter(({ record }) => (record.exported?.deletes ?? 0) > 0);
      if (bucket.reconcile !== 'lww') await forEachOpenJob(withDeletes, (job) => this.#addDeletes(job));
      // The response to a write shows whether it was replaced, but not whether it has expired.
      const inDoubt = jobs.filter(
        ({ isRepeat, record }) =>
          isRepeat === true || (mode !== 'replace' && putsOf(record).some((put) => expires(put, bucket))),
      );
      await forEachOpenJob(inDoubt, (job) => this.#readBack(job, bucket, startedMs));
    }
    for (const { record, result } of jobs)
      if (!(result instanceof CircletError)) this.#begun.delete(record.number);
    return jobs.map(({ result }) => result ?? 'stored');
  };

  async #readToReplace(job: Job): Promise<void> {
    const { key } = job.record;
    let found = await this.#reads.get(key);
    if (await this.#isUnchanged(job.record, found)) {
      job.result = 'unchanged';
      return;
    }
    // A context covers only the siblings that one response shows, so the first value replaces them in several
    // rounds.
    for (
      let round = 0;
      found.omitted > 0 && found.context !== undefined && round < SIBLING_ROUNDS_MAX;
      round++
    ) {
      const { context } = found;
      const [write] = writesOf(job);
      const written = write && (await this.#writes.one(withReplacingKey({ ...write, context })));
      if (written instanceof CircletError) throw written;
      found = await this.#reads.get(key);
    }
    if (found.omitted > 0 || (found.siblings.length > 0 && found.context === undefined)) {
      throw new CircletError('The key has more siblings than can be replaced.', {
        code: 'incomplete_siblings',
        outcome: 'unknown',
      });
    }
    job.context = found.context;
  }

  /**
   * Returns whether the key already holds exactly this record. A value with a TTL is always rewritten, to
   * renew the TTL.
   */
  async #isUnchanged(record: ImportRecord, { siblings, omitted }: ReadResult): Promise<boolean> {
    const puts = putsOf(record);
    if (omitted > 0 || siblings.length !== puts.length + (record.exported?.deletes ?? 0)) return false;
    if (siblings.filter(({ deleted }) => !deleted).length !== puts.length || !holdsAll(siblings, puts))
      return false;
    const bucket = await this.#options.target.properties();
    return (
      !puts.some((put) => expires(put, bucket)) &&
      siblings.every(({ ttlSeconds }) => ttlSeconds === undefined)
    );
  }

  /** Leaves the job open only if its key has no value, or only what an earlier attempt at this record has stored. */
  async #readToCreate(job: Job): Promise<void> {
    const { record } = job;
    const { siblings, context } = await this.#reads.get(record.key);
    const puts = putsOf(record);
    const isOwn = siblings.every((each) => each.deleted || puts.some((put) => holdsAll([each], [put])));
    // The cluster recognises a repeat only if it has the context of the first attempt.
    if (isOwn && this.#begun.has(record.number)) {
      job.context = this.#begun.get(record.number);
      job.held = siblings;
    } else if (siblings.length > 0) job.result = isOwn && holdsAll(siblings, puts) ? 'unchanged' : 'present';
    else {
      job.context = context;
      this.#begun.set(record.number, context);
    }
  }

  async #putValues(jobs: readonly Job[]): Promise<void> {
    const { mode, isBatched } = this.#options;
    const writes = jobs.filter(isOpen).flatMap(writesOf);
    // A later run skips a key that has a value, so an interruption must not part the siblings of a record.
    if (isBatched || jobs.length > 1 || mode === 'ifAbsent') await this.#put(writes);
    else for (const write of writes) if (isOpen(write.job)) await this.#put([write]);
  }

  async #put(writes: readonly JobWrite[]): Promise<void> {
    const results = await this.#sendWrites(writes);
    for (const [i, { job }] of writes.entries()) {
      const result = results[i];
      if (isSpent(result)) job.isRepeat = true;
      else if (result instanceof CircletError) job.result ??= result;
    }
  }

  /**
   * Sends the writes. Each mode tries the record's own idempotency key first, so that a later plain import adds
   * no equal sibling. If that key is spent, a mode that has read the key retries with one derived from the context.
   */
  async #sendWrites(writes: readonly JobWrite[]): Promise<Written[]> {
    const results = await this.#writes.all(writes);
    if (this.#options.mode === 'add') return results;
    // A retry has a shorter TTL, so the cluster takes even the record's own earlier attempt for another write.
    const needsKey = writes.map(({ job, put }, i) => isSpent(results[i]) && !holdsAll(job.held ?? [], [put]));
    const again = (
      await this.#writes.all(writes.filter((_, i) => needsKey[i]).map(withReplacingKey))
    ).values();
    return results.map((result, i) => (needsKey[i] ? (again.next().value ?? result) : result));
  }

  /**
   * Recreates the tombstones among an exported key's siblings. A delete must replace something, so this puts
   * a placeholder (a copy of the smallest value) and deletes it.
   */
  async #addDeletes(job: Job): Promise<void> {
    const { record, context } = job;
    const smallest = writesOf(job).reduce((a, b) => (isBefore(b, a) ? b : a));
    const put: Put = { ...smallest.put, ttlSeconds: PLACEHOLDER_TTL_SECONDS };
    for (let i = 0; i < (record.exported?.deletes ?? 0); i++) {
      const idempotencyKey = `${smallest.idempotencyKey}-delete-${i}`;
      const [placed] = await this.#sendWrites([{ job, key: record.key, put, idempotencyKey, context }]);
      if (placed === undefined || isSpent(placed)) continue;
      if (placed instanceof CircletError) throw placed;
      if (placed.context === undefined)
        throw new CircletError('The put returned no context.', {
          code: 'unexpected_response',
          outcome: 'unknown',
        });
      await this.#client.delete(this.#options.bucket, record.key, {
        context: placed.context,
        idempotencyKey: replacingKey(idempotencyKey, placed.context),
      });
    }
  }

  async #readIfAllowed({ record }: Job): Promise<ReadResult | undefined> {
    const found = this.#mayRead ? await orError(this.#reads.get(record.key)) : undefined;
    if (!(found instanceof CircletError)) return found;
    if (found.status !== 403) throw withOutcome(found, 'unknown');
    this.#mayRead = false;
    return undefined;
  }

  async #readBack(job: Job, bucket: BucketProperties, startedMs: number): Promise<void> {
    const found = await this.#readIfAllowed(job);
    if (found === undefined) {
      job.result = job.isRepeat === true && !hasExpiry(job.record) ? superseded() : 'unchecked';
      return;
    }
    // A value with a short TTL may have expired since this very attempt stored it.
    const seconds = (performance.now() - startedMs) / 1000;
    const due = putsOf(job.record).filter(
      (put) =>
        job.isRepeat === true ||
        !expires(put, bucket) ||
        (put.ttlSeconds ?? bucket.ttlSeconds ?? 0) > seconds,
    );
    const hasValue = found.siblings.length > 0;
    // Siblings that the response omits or hides cannot be compared.
    const isHidden = found.omitted > 0 || (hidesSiblings(bucket) && hasValue);
    if (holdsAll(found.siblings, due)) job.result = job.isRepeat === true ? 'unchanged' : 'stored';
    else if (job.isRepeat !== true && isHidden) job.result = 'stored';
    // With `lww`, only one of an export's siblings survives.
    else if (isHidden && due.some((put) => holdsAll(found.siblings, [put]))) job.result = 'unchanged';
    else job.result = this.#options.mode === 'ifAbsent' && hasValue ? 'present' : superseded();
  }
}

function isOpen({ result }: Job): boolean {
  return result === undefined;
}

/** Runs a step for all open jobs at once. A CircletError becomes the result of its job. */
async function forEachOpenJob(jobs: readonly Job[], step: (job: Job) => Promise<void>): Promise<void> {
  if (jobs.length === 0) return;
  await Promise.all(
    jobs.filter(isOpen).map(async (job) => {
      const error = await orError(step(job));
      if (error !== undefined) job.result = error;
    }),
  );
}

function writesOf(job: Job): JobWrite[] {
  const { record, idempotencyKeys, context } = job;
  return putsOf(record).map((put, i) => ({
    job,
    key: record.key,
    put,
    context,
    idempotencyKey: idempotencyKeys[i] ?? '',
  }));
}

/** Orders writes by value size, with a tie-break that does not depend on the order of the file. */
function isBefore(a: Write, b: Write): boolean {
  const difference = a.put.value.length - b.put.value.length;
  return difference === 0 ? a.idempotencyKey < b.idempotencyKey : difference < 0;
}

function withReplacingKey(write: Write): Write {
  return { ...write, idempotencyKey: replacingKey(write.idempotencyKey, write.context ?? '') };
}

/** The idempotency key was used by a write that has been replaced since, or by one with another context or TTL. */
function isSpent(written: Written | undefined): boolean {
  return written instanceof CircletError
    ? written.code === 'idempotency_mismatch'
    : written?.superseded === true;
}

function superseded(): CircletError {
  return new CircletError(
    'An earlier import stored this record, and it was deleted or overwritten or has expired since. --if-absent stores it again if its key has no value, and --replace in any case.',
    { code: SUPERSEDED, outcome: 'none' },
  );
}
