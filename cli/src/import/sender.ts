import {
  type BucketProperties,
  type CallOptions,
  CircletError,
  type RawClient,
  type ReadResult,
} from '@circlet/client/index.ts';
import { withOutcome } from '@circlet/client/errors.ts';
import { keyOver } from './idempotency.ts';
import { Reads } from './reads.ts';
import { type ImportRecord, type Put, putsOf } from './read/record.ts';
import { expires, hidesSiblings, holdsAll, type Target } from './target.ts';
import { orError, type Write, Writes, type Written } from './writes.ts';

/** A record with the idempotency key of each of its values. */
export interface Item {
  readonly record: ImportRecord;
  readonly idempotencyKeys: readonly string[];
}

/**
 * `unchanged`: a read found the record there, and nothing was written. `unchecked`: it was acknowledged, but may be a
 * repeat of a value that has expired, and the token may not read it.
 */
export type Sent = 'stored' | 'unchanged' | 'unchecked' | 'present' | CircletError;

/** Stores a unit of work: a result for each item in order, or throws for all of them. It may be repeated. */
export type Send = (items: readonly Item[]) => Promise<Sent[]>;

/** The code of a record that an earlier import stored, and that was deleted or overwritten or has expired since. */
export const SUPERSEDED = 'superseded';

export interface SenderOptions {
  readonly bucket: string;
  /** What to do with a key that has other values: add a sibling, leave it alone, or replace them. */
  readonly mode: 'add' | 'ifAbsent' | 'replace';
  readonly isBatched: boolean;
  readonly quorum: CallOptions;
  readonly target: Target;
}

/** A record on its way. It is finished once it has a result. */
interface Job extends Item {
  result?: Sent;
  /** What its writes replace. */
  context?: string | undefined;
  /** The cluster knew one of its writes, and stored nothing for it. */
  isRepeat?: boolean;
}

interface JobWrite extends Write {
  readonly job: Job;
}

/** A key has at most 1,280 siblings and a context covers some 400. */
const REPLACE_ROUNDS_MAX = 8;
/** If the import ends before it has deleted the placeholder, it expires. */
const PLACEHOLDER_TTL_SECONDS = 600;

export class Sender {
  readonly #client: RawClient;
  readonly #options: SenderOptions;
  readonly #reads: Reads;
  readonly #writes: Writes;
  /** False once the cluster has refused a read for want of the right. */
  #mayRead = true;

  constructor(client: RawClient, options: SenderOptions) {
    this.#client = client;
    this.#options = options;
    this.#reads = new Reads(client, options.bucket, options.isBatched ? 4 : 1);
    this.#writes = new Writes(client, options.bucket, options.quorum);
  }

  readonly send: Send = async (items) => {
    const startedMs = performance.now();
    const jobs: Job[] = items.map(({ record, idempotencyKeys }) => ({ record, idempotencyKeys }));
    const { mode, target } = this.#options;
    if (mode === 'replace') await each(jobs, (job) => this.#readToReplace(job));
    await this.#putValues(jobs);
    if (jobs.some(isOpen)) {
      const bucket = await target.properties();
      // Where the last write wins, a delete would hide the values.
      const withDeletes = jobs.filter(({ record }) => (record.exported?.deletes ?? 0) > 0);
      if (bucket.reconcile !== 'lww') await each(withDeletes, (job) => this.#addDeletes(job));
      // The response to a write tells whether it was replaced, but not whether it has expired.
      const inDoubt = jobs.filter(
        ({ isRepeat, record }) =>
          isRepeat === true || (mode !== 'replace' && putsOf(record).some((put) => expires(put, bucket))),
      );
      await each(inDoubt, (job) => this.#readBack(job, bucket, startedMs));
    }
    return jobs.map(({ result }) => result ?? 'stored');
  };

  async #readToReplace(job: Job): Promise<void> {
    const { key } = job.record;
    let found = await this.#reads.get(key);
    if (await this.#isUnchanged(job.record, found)) {
      job.result = 'unchanged';
      return;
    }
    // A context covers only the siblings that one response shows, so the first value replaces them in turns.
    for (
      let round = 0;
      found.omitted > 0 && found.context !== undefined && round < REPLACE_ROUNDS_MAX;
      round++
    ) {
      const { context } = found;
      const [write] = writesOf(job);
      const written = write && (await this.#writes.one(over({ ...write, context })));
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

  /** A value that expires is written again, so that it gets the whole of its TTL. */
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

  async #putValues(jobs: readonly Job[]): Promise<void> {
    const { mode, isBatched } = this.#options;
    const writes = jobs.filter(isOpen).flatMap(writesOf);
    if (isBatched) {
      await this.#put(writes);
      return;
    }
    for (const [i, write] of writes.entries()) {
      // The condition does not fail on the record's own earlier attempt: the cluster knows that by its idempotency key.
      if (isOpen(write.job))
        await this.#put([mode === 'ifAbsent' && i === 0 ? { ...write, ifAbsent: true } : write]);
    }
  }

  async #put(writes: readonly JobWrite[]): Promise<void> {
    const results = await this.#written(writes);
    for (const [i, { job, ifAbsent }] of writes.entries()) {
      const result = results[i];
      if (isSpent(result)) job.isRepeat = true;
      else if (result instanceof CircletError)
        job.result ??= ifAbsent === true && result.code === 'precondition_failed' ? 'present' : result;
    }
  }

  /**
   * `--replace` too tries the record's own idempotency key first, so that a later import without it adds no equal
   * sibling. Where that key is spent, it uses one that depends on what is replaced.
   */
  async #written(writes: readonly Write[]): Promise<Written[]> {
    const results = await this.#writes.all(writes);
    if (this.#options.mode !== 'replace') return results;
    const again = (await this.#writes.all(writes.filter((_, i) => isSpent(results[i])).map(over))).values();
    return results.map((result) => (isSpent(result) ? (again.next().value ?? result) : result));
  }

  /** A delete has to name something that it replaces. To stand beside the values, it deletes a placeholder: a copy of one. */
  async #addDeletes(job: Job): Promise<void> {
    const { record, context } = job;
    const smallest = writesOf(job).reduce((a, b) => (isBefore(b, a) ? b : a));
    const put: Put = { ...smallest.put, ttlSeconds: PLACEHOLDER_TTL_SECONDS };
    for (let i = 0; i < (record.exported?.deletes ?? 0); i++) {
      const idempotencyKey = `${smallest.idempotencyKey}-delete-${i}`;
      const [placed] = await this.#written([{ key: record.key, put, idempotencyKey, context }]);
      if (placed === undefined || isSpent(placed)) continue;
      if (placed instanceof CircletError) throw placed;
      if (placed.context === undefined)
        throw new CircletError('The put returned no context.', {
          code: 'unexpected_response',
          outcome: 'unknown',
        });
      await this.#client.delete(this.#options.bucket, record.key, {
        context: placed.context,
        idempotencyKey: keyOver(idempotencyKey, placed.context),
      });
    }
  }

  async #readBack(job: Job, bucket: BucketProperties, startedMs: number): Promise<void> {
    const found = this.#mayRead ? await orError(this.#reads.get(job.record.key)) : undefined;
    if (found instanceof CircletError && found.status !== 403) throw withOutcome(found, 'unknown');
    if (found === undefined || found instanceof CircletError) {
      this.#mayRead = false;
      job.result = job.isRepeat === true ? superseded() : 'unchecked';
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
    // What the response does not show cannot be compared.
    const isHidden = found.omitted > 0 || (hidesSiblings(bucket) && hasValue);
    if (holdsAll(found.siblings, due)) job.result = job.isRepeat === true ? 'unchanged' : 'stored';
    else if (job.isRepeat !== true && isHidden) job.result = 'stored';
    // Of an export's siblings, all but one lose where the last write wins.
    else if (isHidden && due.some((put) => holdsAll(found.siblings, [put]))) job.result = 'unchanged';
    else job.result = this.#options.mode === 'ifAbsent' && hasValue ? 'present' : superseded();
  }
}

function isOpen({ result }: Job): boolean {
  return result === undefined;
}

/** Runs a step for all open jobs at once. A CircletError becomes the result of its job. */
async function each(jobs: readonly Job[], step: (job: Job) => Promise<void>): Promise<void> {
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

/** The smaller value first, in an order that does not depend on the file. */
function isBefore(a: Write, b: Write): boolean {
  const difference = a.put.value.length - b.put.value.length;
  return difference === 0 ? a.idempotencyKey < b.idempotencyKey : difference < 0;
}

function over(write: Write): Write {
  return { ...write, idempotencyKey: keyOver(write.idempotencyKey, write.context ?? '') };
}

/** The idempotency key was used by a write that has been replaced since, or by one with another context. */
function isSpent(written: Written | undefined): boolean {
  return written instanceof CircletError
    ? written.code === 'idempotency_mismatch'
    : written?.superseded === true;
}

function superseded(): CircletError {
  return new CircletError(
    'An earlier import stored this record, and it was deleted or overwritten or has expired since. --replace stores it again.',
    { code: SUPERSEDED, outcome: 'none' },
  );
}
