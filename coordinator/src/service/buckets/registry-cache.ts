import { VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { fullKey } from '@circlet/shared/ring/key.ts';
import type { Quorum } from '../../core/client.ts';
import { SIBLINGS_ANSWER_BYTES_MAX } from '../limits.ts';
import { NO_META } from '../../core/request/body.ts';
import type { ObjectRequests, SentContext } from '../object-requests.ts';
import { type Problem, Refused } from '../problems.ts';
import { decodeRegistry, EMPTY, encodeRegistry, type Registry, unite } from './registry.ts';

/** A bucket that no client can name: theirs have no NUL. */
const KEY = fullKey(Buffer.from('\0circlet'), Buffer.from('buckets'));

/** What was read, and what the next write has to name. */
export interface Reading {
  readonly registry: Registry;
  readonly sent: SentContext | undefined;
}

export interface KeptRegistryOptions {
  readonly requests: ObjectRequests;
  /** N, as it is now. */
  readonly replicas: () => number;
}

/** The registry as a value of the cluster, read and written as clients' values are. */
export class KeptRegistry {
  private readonly options: KeptRegistryOptions;
  /** By its tag: it is read every few seconds, and changes once in a while. */
  private last: { readonly etag: string; readonly registry: Registry } | undefined;

  constructor(options: KeptRegistryOptions) {
    this.options = options;
  }

  /** `isFirm`: from a majority of the owners, and not from whoever can be reached. Throws Refused when it cannot be read. */
  async read(timeoutMs: number, isFirm: boolean): Promise<Reading> {
    const { requests } = this.options;
    const result = await requests.get({
      key: KEY,
      quorum: this.quorum(timeoutMs, isFirm),
      sent: undefined,
      bytesMax: SIBLINGS_ANSWER_BYTES_MAX,
      reconcile: undefined,
    });
    if (result.kind === 'failed') throw withoutAccounts(result.problem);
    if (result.kind !== 'shown') return { registry: EMPTY, sent: undefined };
    const { parts, token, etag } = result.representation;
    const sent = requests.accept(KEY, token);
    if (etag !== undefined && etag === this.last?.etag) return { registry: this.last.registry, sent };
    const found = parts.filter(({ deleted }) => !deleted).map(({ value }) => decodeRegistry(value));
    const registry = found.reduce(unite, EMPTY);
    if (etag !== undefined) this.last = { etag, registry };
    return { registry, sent };
  }

  /** Throws Refused, which tells whether it may be there all the same. */
  async write(registry: Registry, sent: SentContext | undefined, timeoutMs: number): Promise<void> {
    const value = encodeRegistry(registry);
    if (value.length > VALUE_BYTES_MAX) throw new Refused(TOO_MANY);
    const result = await this.options.requests.write({
      principal: 'circlet',
      key: KEY,
      quorum: this.quorum(timeoutMs, true),
      method: 'PUT',
      ttlSeconds: undefined,
      body: { contentType: 'application/json', meta: NO_META, value },
      sent,
      idempotency: undefined,
      condition: undefined,
      returnValue: false,
      bytesMax: SIBLINGS_ANSWER_BYTES_MAX,
      reconcile: undefined,
    });
    if (result.kind === 'failed') throw withoutAccounts(result.problem);
  }

  /** Firm: a hint that a fallback still has can be older than what all owners have. */
  private quorum(timeoutMs: number, isFirm: boolean): Quorum {
    const majority = Math.floor(this.options.replicas() / 2) + 1;
    const owners = isFirm ? majority : 0;
    return { r: majority, rIsExplicit: isFirm, w: majority, pr: owners, pw: owners, sloppy: true, timeoutMs };
  }
}

/** Whoever needs to know the properties of a bucket need not have the right to see how they were found. */
function withoutAccounts(problem: Problem): Refused {
  return new Refused({ ...problem, accounts: undefined });
}

const TOO_MANY: Problem = {
  code: 'value_too_large',
  reason: 'buckets',
  detail: `The properties of all buckets together may have ${VALUE_BYTES_MAX} bytes. Take back what is not needed.`,
};
