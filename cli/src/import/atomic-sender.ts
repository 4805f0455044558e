import { randomUUID } from 'node:crypto';
import { CircletError, type RawClient } from '@circlet/client/index.ts';
import { lacksAtomicRoutes } from '../support/atomic-option.ts';
import { type ImportRecord, type Put, putsOf } from './read/record.ts';
import type { Item, Send, SenderOptions, SendResult } from './sender.ts';
import { expires, holdsAll } from './target.ts';
import { orError } from './writes.ts';

/** The code of a record whose atomic key has another value. */
export const EXISTS = 'exists';

/** Atomic keys have no batch route. With the default of eight batches, this makes 64 requests at a time. */
const REQUESTS_PER_BATCH = 8;

type Options = Pick<SenderOptions, 'bucket' | 'mode' | 'target'>;

/** Stores atomic keys. Only `--replace` overwrites a value, which could set a counter back. */
export class AtomicSender {
  readonly #client: RawClient;
  readonly #options: Options;
  /** A receipt of an earlier run would acknowledge a key that has been changed since, so each run has its own. */
  readonly #run = randomUUID();
  /** The number of stored keys whose revision is now lower than in the export. */
  loweredRevisions = 0;

  constructor(client: RawClient, options: Options) {
    this.#client = client;
    this.#options = options;
  }

  /** Returns a `Send` that handles the atomic records, and passes the others on. */
  beside(sendOrdinary: Send): Send {
    return async (items) => {
      const atomic = items.filter(isAtomic);
      if (atomic.length === 0) return await sendOrdinary(items);
      const ordinary = items.filter((item) => !isAtomic(item));
      const ordinaryResults = ordinary.length === 0 ? [] : await sendOrdinary(ordinary);
      const atomicResults: SendResult[] = [];
      for (let start = 0; start < atomic.length; start += REQUESTS_PER_BATCH) {
        const some = atomic.slice(start, start + REQUESTS_PER_BATCH);
        const results = await Promise.all(some.map((item) => orError(this.#store(item))));
        atomicResults.push(...results.map((result) => (lacksAtomicRoutes(result) ? noRoutes() : result)));
        // While the cluster is unavailable, each further request would wait for its own timeout.
        const [first] = results;
        if (results.every((result) => result instanceof CircletError && result.retryable))
          while (atomicResults.length < atomic.length) atomicResults.push(first as CircletError);
        if (atomicResults.length === atomic.length) break;
      }
      return items.map((item) => (isAtomic(item) ? atomicResults : ordinaryResults).shift() as SendResult);
    };
  }

  async #store({ record, idempotencyKeys }: Item): Promise<SendResult> {
    const { bucket, mode } = this.#options;
    const put = putsOf(record)[0] as Put;
    // A value with a TTL is always rewritten, to renew the TTL.
    if (mode === 'replace' && !(await this.#expires(put)) && (await this.#holds(record, put)))
      return 'unchanged';
    const { value, contentType, meta, ttlSeconds } = put;
    const idempotencyKey = `${idempotencyKeys[0]}-${this.#run}`;
    const options = {
      atomic: true,
      contentType,
      meta,
      ttlSeconds,
      idempotencyKey,
      ifAbsent: mode !== 'replace',
    };
    const written = await orError(this.#client.put(bucket, record.key, value, options));
    if (!(written instanceof CircletError)) {
      if ((written.revision ?? 0n) < (record.atomic?.revision ?? 0n)) this.loweredRevisions++;
      return 'stored';
    }
    // An earlier attempt of this run was carried out, when the value had more time left.
    const isRepeat = written.code === 'idempotency_mismatch';
    if (isRepeat && mode === 'replace') return 'stored';
    if (!isRepeat && written.code !== 'precondition_failed') return written;
    if (await this.#holds(record, put)) return 'unchanged';
    return mode === 'ifAbsent' ? 'present' : exists();
  }

  /** Whether the key has this value, and expires if and only if the put would. */
  async #holds({ key }: ImportRecord, put: Put): Promise<boolean> {
    const { siblings } = await this.#client.get(this.#options.bucket, key, { atomic: true });
    return (
      holdsAll(siblings, [put]) && (siblings[0]?.ttlSeconds !== undefined) === (await this.#expires(put))
    );
  }

  async #expires(put: Put): Promise<boolean> {
    return expires(put, put.ttlSeconds === undefined ? await this.#options.target.properties() : {});
  }
}

function isAtomic({ record }: Item): boolean {
  return record.atomic !== undefined;
}

function exists(): CircletError {
  return new CircletError(
    'its atomic key has another value; --replace overwrites it, and --if-absent keeps it',
    {
      code: EXISTS,
      outcome: 'none',
    },
  );
}

/** It has no status, because a 404 would end the import of the ordinary keys too. */
function noRoutes(): CircletError {
  return new CircletError('it is an atomic key, and the server has no /v1/atomic; upgrade the cluster', {
    code: 'no_atomic_keys',
    outcome: 'none',
  });
}
