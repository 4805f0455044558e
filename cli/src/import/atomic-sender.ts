import { randomUUID } from 'node:crypto';
import {
  CircletError,
  type RawPutOptions,
  type RawClient,
  type ReadResult,
  type Sibling,
} from '@circlet/client/index.ts';
import { hasFormOfLock, isHeldLock } from '../support/locks.ts';
import { type Put, putsOf } from './read/record.ts';
import type { Item, Send, SenderOptions, SendResult } from './sender.ts';
import { expires, holdsAll } from './target.ts';
import { orError } from './writes.ts';

/** The code of a record whose atomic key has another value. */
export const EXISTS = 'exists';
/** The code of a record whose atomic key is a lock that somebody holds. */
export const LOCKED = 'locked';

/** How often `--replace` reads a key that others create and delete meanwhile, before it backs off. */
const ROUNDS_MAX = 4;

type Options = Pick<SenderOptions, 'bucket' | 'mode' | 'target'>;

/**
 * Stores atomic keys, with a client that has `autoBatch`. Only `--replace` overwrites a value, which could set a counter back,
 * and nothing overwrites a lock.
 */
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
      const atomicResults = await Promise.all(atomic.map((item) => orError(this.#store(item))));
      return items.map((item) => (isAtomic(item) ? atomicResults : ordinaryResults).shift() as SendResult);
    };
  }

  async #store(item: Item): Promise<SendResult> {
    const { mode } = this.#options;
    if (mode === 'replace') return await this.#replace(item);
    const put = putOf(item);
    const written = await this.#put(item, { ifAbsent: true });
    if (!isRepeat(written) && !isRefused(written)) return written;
    const { siblings } = await this.#read(item);
    const isLock = siblings.some(isHeldLock);
    if (isLock && hasFormOfLock(put)) return 'lock';
    if (await this.#holds(siblings, put)) return 'unchanged';
    if (mode === 'ifAbsent') return 'present';
    return isLock ? locked() : exists();
  }

  /** The write is conditional, because somebody may acquire the key as a lock after the read. */
  async #replace(item: Item): Promise<SendResult> {
    const put = putOf(item);
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const { siblings, etag } = await this.#read(item);
      if (siblings.some(isHeldLock)) return hasFormOfLock(put) ? 'lock' : locked();
      // A value with a TTL is always rewritten, to renew the TTL.
      if (!(await this.#expires(put)) && (await this.#holds(siblings, put))) return 'unchanged';
      // A key to which others keep writing data is no lock, and its ETag may never last long enough.
      const ifMatch = round === 0 ? etag : '*';
      const written = await this.#put(item, siblings.length === 0 ? { ifAbsent: true } : { ifMatch });
      if (!isRefused(written)) return isRepeat(written) ? 'stored' : written;
    }
    return contended();
  }

  async #put(item: Item, condition: Pick<RawPutOptions, 'ifAbsent' | 'ifMatch'>): Promise<SendResult> {
    const { key, atomic } = item.record;
    const { value, contentType, meta, ttlSeconds } = putOf(item);
    const idempotencyKey = `${item.idempotencyKeys[0]}-${this.#run}`;
    const options = { atomic: true, contentType, meta, ttlSeconds, idempotencyKey, ...condition };
    const written = await orError(this.#client.put(this.#options.bucket, key, value, options));
    if (written instanceof CircletError) return written;
    if ((written.revision ?? 0n) < (atomic?.revision ?? 0n)) this.loweredRevisions++;
    return 'stored';
  }

  async #read({ record }: Item): Promise<ReadResult> {
    return await this.#client.get(this.#options.bucket, record.key, { atomic: true });
  }

  /** Whether the key has this value, and expires if and only if the put would. */
  async #holds(siblings: readonly Sibling[], put: Put): Promise<boolean> {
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

function putOf({ record }: Item): Put {
  return putsOf(record)[0] as Put;
}

/** An earlier attempt of this run was carried out, when the value had more time left or the key another ETag. */
function isRepeat(result: SendResult): boolean {
  return result instanceof CircletError && result.code === 'idempotency_mismatch';
}

function isRefused(result: SendResult): boolean {
  return result instanceof CircletError && result.code === 'precondition_failed';
}

function locked(): CircletError {
  return new CircletError('its atomic key is a lock that somebody holds', { code: LOCKED, outcome: 'none' });
}

function contended(): CircletError {
  return new CircletError('others keep creating and deleting its atomic key', {
    code: 'contention',
    outcome: 'none',
    retryable: true,
  });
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
