import { AtomicKey, type Stored } from '../atomic/atomic-key.ts';
import { backoffMs } from '../atomic/backoff.ts';
import type { AtomicParts } from '../atomic/handle.ts';
import type { AtomicBucket } from '../atomic/types.ts';
import { CircletError, invalidParameter, ValueError } from '../errors.ts';
import { keyPath } from '../names.ts';
import { abortable } from '../transport/abort.ts';
import { pause } from '../transport/retry.ts';
import type { RequestOptions } from '../types.ts';
import { TransactionError } from './error.ts';
import type { Handles, Target } from './handles.ts';
import { Plan } from './plan.ts';
import { commit, readSnapshot } from './requests.ts';
import { type Read, Steps } from './steps.ts';
import type { TransactionAttempt, TransactOptions } from './types.ts';

type Work<R> = (tx: TransactionAttempt) => R | Promise<R>;

const ATTEMPTS = 100;

export async function transact<R>(
  client: AtomicParts,
  handles: Handles,
  work: Work<R>,
  { attempts = ATTEMPTS, ...options }: TransactOptions,
): Promise<R> {
  if (typeof work !== 'function')
    throw invalidParameter('transact() takes the function to run, and then the options.');
  if (!(attempts >= 1)) throw invalidParameter('attempts must be at least 1.');
  for (let count = 1; ; count++) {
    const done = await new Attempt(client, handles, options).run(work);
    if (done !== undefined) return done.result;
    if (count >= attempts)
      throw new CircletError(
        `Other clients changed a key that the transaction had read during each of ${count} attempts. increment() and patch() need no read.`,
        { code: 'contention', retryable: true },
      );
    await pause(backoffMs(count), options.signal);
  }
}

/**
 * One run of the caller's function. It reads keys one by one, so it can see half of another transaction. What it
 * concludes therefore counts only once a commit or a snapshot has found all those keys unchanged.
 */
class Attempt {
  readonly #client: AtomicParts;
  readonly #handles: Handles;
  readonly #options: RequestOptions;
  readonly #plan = new Plan();
  readonly #reads = new Map<string, Read>();
  #pendingGets = 0;

  constructor(client: AtomicParts, handles: Handles, options: RequestOptions) {
    this.#client = client;
    this.#handles = handles;
    this.#options = options;
  }

  /** Returns undefined if the function must run again. */
  async run<R>(work: Work<R>): Promise<{ readonly result: R } | undefined> {
    const tx = Object.assign(new Steps(this.#handles, this.#plan, this.#reads), { get: this.#get });
    let result: R;
    try {
      result = await abortable(Promise.resolve(work(tx)), this.#options.signal);
    } catch (error) {
      if (await this.#isConsistent()) throw error;
      return undefined;
    }
    // As after `forEach(async ...)`. A commit would lack the steps that follow those reads.
    if (this.#pendingGets > 0)
      throw invalidParameter(
        'The function of transact() returned before a get() had ended. Is an await missing?',
      );
    const hasSteps = !this.#plan.isEmpty;
    for (const { target, stored } of this.#reads.values()) {
      const { etag, revision } = stored ?? {};
      this.#plan.check(target, { exists: stored !== undefined, etag, revision, source: stored });
    }
    this.#plan.close();
    const counts = hasSteps ? await this.#commit() : await this.#isConsistent();
    return counts ? { result } : undefined;
  }

  readonly #get = async <T>(bucket: AtomicBucket<T>, key: string): Promise<T | undefined> => {
    const target = this.#handles.target(bucket, key);
    const own = this.#plan.writeOf(target);
    if (own?.op === 'patch')
      throw invalidParameter(
        'get() cannot see the result of a patch or an increment. Read the key before that step.',
      );
    this.#pendingGets++;
    try {
      if (own?.op === 'delete') return undefined;
      const found = own ?? (await this.#read(target));
      return found && ((await target.codec.decode(new Uint8Array(found.value), target)) as T);
    } finally {
      this.#pendingGets--;
    }
  };

  async #read(target: Target): Promise<Stored | undefined> {
    const { bucket, key, path } = target;
    if (!this.#reads.has(path)) {
      const stored = await new AtomicKey(this.#client.raw, bucket, key).read(this.#options);
      // Concurrent gets of one key must agree, because the commit can check only one version.
      if (!this.#reads.has(path)) this.#reads.set(path, { target, stored });
    }
    return this.#reads.get(path)?.stored;
  }

  /** Returns false if the transaction was refused, and rested on a value that has changed. */
  async #commit(): Promise<boolean> {
    try {
      await commit(this.#client, this.#plan.operations(), this.#options);
      return true;
    } catch (error) {
      if (!(error instanceof TransactionError || error instanceof ValueError)) throw error;
      const isOwnCheck =
        error instanceof TransactionError &&
        error.status === 412 &&
        this.#reads.has(keyPath(error.bucket, error.key));
      // A refusal names only one key. For example, an order's number is taken because the counter has moved on.
      if (isOwnCheck || !(await this.#isUnchanged())) return false;
      throw error;
    }
  }

  /** Whether all that was read was true at one moment. A single read always was. */
  async #isConsistent(): Promise<boolean> {
    return this.#reads.size < 2 || (await this.#isUnchanged());
  }

  async #isUnchanged(): Promise<boolean> {
    const reads = [...this.#reads.values()];
    const keys = reads.map(({ target }) => target);
    const now = await readSnapshot(this.#client.http, keys, this.#options);
    return reads.every(({ stored }, index) => stored?.etag === now[index]?.etag);
  }
}
