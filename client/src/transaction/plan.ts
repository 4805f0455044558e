import { NO_VALUE_TO_PATCH, type Stored } from '../atomic/atomic-key.ts';
import type { Increment } from '../atomic/lanes.ts';
import { invalidParameter } from '../errors.ts';
import { TransactionError } from './error.ts';
import { afterRead, type Expiry, keptExpiry } from './expiry.ts';
import type { Named, Target } from './handles.ts';

/** What must be true of a key before the transaction. A field that is undefined asks for nothing. */
export interface Check {
  readonly exists: boolean;
  readonly etag?: string | undefined;
  readonly revision?: bigint | undefined;
  readonly lockToken?: bigint | undefined;
  /** The value that the caller has read. A put keeps its content type and metadata, unless it follows a delete. */
  readonly source?: Stored | undefined;
}

export type Write = { readonly target: Target } & (
  | {
      readonly op: 'put';
      readonly value: Uint8Array;
      readonly expiry: Expiry;
      readonly followsDelete?: boolean;
    }
  | {
      readonly op: 'patch';
      /** For each step, the body that its PATCH would have. */
      readonly patches: readonly Uint8Array[];
      readonly expiry: Expiry;
      /** Undefined unless every step is an `increment`. */
      readonly increments: readonly Increment[] | undefined;
      /** It must not create the key, because the handle's schema would not see that value. */
      readonly needsValue: boolean;
    }
  | { readonly op: 'delete' }
);

export interface Operation {
  readonly at: Named;
  readonly check: Check | undefined;
  readonly write: Write | undefined;
}

/** Merges the steps of a transaction, because a request has only one operation for each key. */
export class Plan {
  readonly #checks = new Map<string, Check & { readonly at: Named }>();
  /** The steps that write each key, in order. */
  readonly #writes = new Map<string, Write[]>();
  /** For each key whose value the caller has seen, how many of its writes came before that. */
  readonly #seenAfter = new Map<string, number>();
  /** A key whose steps cannot all succeed, whatever is stored. */
  #impossible: Named | undefined;
  #isClosed = false;

  get isEmpty(): boolean {
    return this.#checks.size + this.#writes.size === 0;
  }

  /** Refuses further steps, which would otherwise be lost without a word. */
  close(): void {
    this.#isClosed = true;
  }

  /** The one write that the key's steps amount to. */
  writeOf({ path }: Named): Write | undefined {
    const seenAfter = this.#seenAfter.get(path) ?? Number.POSITIVE_INFINITY;
    return this.#writes
      .get(path)
      ?.map((step, at) =>
        step.op === 'put' && at >= seenAfter ? { ...step, expiry: afterRead(step.expiry) } : step,
      )
      .reduce(merged);
  }

  /** Notes that the caller has read what the key's steps so far would leave. */
  sawOwnWrite({ path }: Named): void {
    if (!this.#seenAfter.has(path)) this.#seenAfter.set(path, this.#writes.get(path)?.length ?? 0);
  }

  /** Checks the state that the caller has read before the transaction. */
  expect(at: Named, check: Check): void {
    this.check(at, check);
    this.#seenAfter.set(at.path, 0);
  }

  check(at: Named, check: Check): void {
    this.#assertOpen();
    const earlier = this.#checks.get(at.path) ?? check;
    if ((earlier.lockToken === undefined) !== (check.lockToken === undefined))
      throw invalidParameter(LOCK_ALONE);
    const shared = COMPARED.filter((field) => earlier[field] !== undefined && check[field] !== undefined);
    if (shared.some((field) => earlier[field] !== check[field])) this.#impossible ??= at;
    if (
      namesVersion(earlier) &&
      namesVersion(check) &&
      !shared.includes('etag') &&
      !shared.includes('revision')
    )
      throw invalidParameter('A transaction cannot check one key both by its ETag and by its revision.');
    this.#checks.set(at.path, {
      ...earlier,
      at,
      etag: earlier.etag ?? check.etag,
      revision: earlier.revision ?? check.revision,
      source: earlier.source ?? check.source,
    });
  }

  /** Requires that the key has no value after the steps so far. */
  checkFree(at: Named): void {
    const earlier = this.writeOf(at);
    if (earlier === undefined) this.check(at, { exists: false });
    else if (earlier.op !== 'delete') this.#impossible ??= at;
  }

  write(write: Write): void {
    this.#assertOpen();
    const earlier = this.#writes.get(write.target.path) ?? [];
    if (earlier.length > 0 && (earlier[0]?.op === 'patch') !== (write.op === 'patch'))
      throw invalidParameter(
        'A transaction cannot both patch or increment a key, and set or delete it. Set the final value instead.',
      );
    earlier.push(write);
    this.#writes.set(write.target.path, earlier);
  }

  /** The writes come first, in the caller's order, so the first operation is the primary. */
  operations(): readonly Operation[] {
    if (this.#impossible !== undefined) {
      const isLock = this.#checks.get(this.#impossible.path)?.lockToken !== undefined;
      throw new TransactionError(
        this.#impossible,
        'a condition contradicts another step, or the value that was read; nothing was written.',
        { code: isLock ? 'lock_lost' : 'precondition_failed' },
      );
    }
    const written = [...this.#writes.values()].flatMap(([first]) => first?.target ?? []);
    const checked = [...this.#checks.values()]
      .map(({ at }) => at)
      .filter(({ path }) => !this.#writes.has(path));
    const sources = [...this.#checks.values()].flatMap(({ source }) => source?.value ?? []);
    return [...written, ...checked].map((at) => {
      const [check, write] = [this.#checks.get(at.path), this.writeOf(at)];
      if (write !== undefined && check?.lockToken !== undefined) throw invalidParameter(LOCK_ALONE);
      if (write?.op === 'patch' && write.needsValue && check?.exists === false)
        throw new TransactionError(at, NO_VALUE_TO_PATCH, { code: 'precondition_failed' });
      return { at, check, write: write && respelled(write, check?.source?.value, sources) };
    });
  }

  #assertOpen(): void {
    if (this.#isClosed)
      throw invalidParameter('This transaction has ended, and takes no more steps. Is an await missing?');
  }
}

const COMPARED = ['exists', 'etag', 'revision', 'lockToken'] as const;
const LOCK_ALONE = 'A transaction that checks a lock can have no other step on the key of that lock.';

function namesVersion({ etag, revision }: Check): boolean {
  return etag !== undefined || revision !== undefined;
}

/** Gives the write's numbers the spelling that they have in the value that it replaces, or in another that was read. */
function respelled(write: Write, own: Uint8Array | undefined, all: readonly Uint8Array[]): Write {
  if (write.op === 'delete') return write;
  const { target } = write;
  if (write.op === 'put')
    return { ...write, value: target.codec.respell(write.value, target, own ? [own] : [], all) };
  return { ...write, patches: write.patches.map((patch) => target.codec.respell(patch, target, [], all)) };
}

/** One write that leaves what these two would leave, one after the other. */
function merged(earlier: Write, later: Write): Write {
  if (earlier.op === 'patch' && later.op === 'patch') {
    const expiry = keptExpiry(earlier.expiry, later.expiry);
    const increments = earlier.increments && later.increments && [...earlier.increments, ...later.increments];
    return { ...earlier, patches: [...earlier.patches, ...later.patches], expiry, increments };
  }
  if (later.op !== 'put') return later;
  const put = earlier.op === 'put' ? earlier : undefined;
  const expiry = later.expiry.keepTtl ? keptExpiry(put?.expiry, later.expiry) : later.expiry;
  return { ...later, expiry, followsDelete: put === undefined || put.followsDelete === true };
}
