import { assert } from '@circlet/shared/assert.ts';
import { fullKey } from '@circlet/shared/ring/key.ts';
import type { Quorum } from '../../core/client.ts';
import { SIBLINGS_RESPONSE_BYTES_MAX } from '../limits.ts';
import { encodeBody, NO_META } from '../../core/request/body.ts';
import { majorityOfOwners } from '../../core/request/quorum.ts';
import type { ObjectService } from '../object-service.ts';
import type { ClientContext } from '../objects/contract.ts';
import type { Client } from '../port.ts';
import { type Problem, Refused } from '../problems.ts';
import {
  decodeRegistry,
  EMPTY_REGISTRY,
  encodeRegistry,
  type Registry,
  mergeRegistries,
} from './registry.ts';

/** The registry's key. Clients cannot address it, because their bucket names may not contain NUL. */
export const REGISTRY_KEY = fullKey(Buffer.from('\0circlet'), Buffer.from('buckets'));

/** The registry that was read, and the context for the next write. */
export interface RegistryRead {
  readonly registry: Registry;
  readonly clientContext: ClientContext | undefined;
  /** Most owners are down, so the registry may be outdated or empty. */
  readonly isPartial: boolean;
}

export interface StoredRegistryOptions {
  readonly service: ObjectService;
  /** Returns the current N. */
  readonly replicas: () => number;
}

/** Reads and writes the bucket registry, which is stored in the cluster like any client's value. */
export class StoredRegistry {
  private readonly options: StoredRegistryOptions;
  /** The last decoded registry, by ETag: it is read every few seconds and rarely changes. */
  private last: { readonly etag: string; readonly registry: Registry } | undefined;

  constructor(options: StoredRegistryOptions) {
    this.options = options;
  }

  /**
   * Throws Refused if the read fails. It needs a majority of the owners, unless it is given a `downAfterMs` after which
   * to do without absent ones.
   */
  async read(timeoutMs: number, downAfterMs?: number): Promise<RegistryRead> {
    const { service } = this.options;
    const result = await service.get({
      client: undefined,
      key: REGISTRY_KEY,
      quorum: this.quorum(timeoutMs, downAfterMs),
      clientContext: undefined,
      bytesMax: SIBLINGS_RESPONSE_BYTES_MAX,
      reconcile: undefined,
    });
    if (result.kind === 'failed') throw refusalWithoutReports(result.problem);
    assert(result.kind === 'representation', 'a get has a representation');
    const isPartial = result.isPartial === true;
    const { parts, token, etag } = result.representation;
    const clientContext = service.verifyContext(REGISTRY_KEY, token);
    if (etag !== undefined && etag === this.last?.etag)
      return { registry: this.last.registry, clientContext, isPartial };
    const found = parts.filter(({ deleted }) => !deleted).map(({ value }) => decodeRegistry(value));
    const registry = found.reduce(mergeRegistries, EMPTY_REGISTRY);
    if (etag !== undefined) this.last = { etag, registry };
    return { registry, clientContext, isPartial };
  }

  /** Throws Refused, whose `outcome` says whether the write may still take effect. */
  async write(
    registry: Registry,
    clientContext: ClientContext | undefined,
    timeoutMs: number,
    client: Client | undefined,
  ): Promise<void> {
    const value = encodeRegistry(registry);
    const result = await this.options.service.write({
      client,
      principal: 'circlet',
      key: REGISTRY_KEY,
      quorum: this.quorum(timeoutMs, undefined),
      method: 'PUT',
      ttlSeconds: undefined,
      body: encodeBody({ contentType: 'application/json', meta: NO_META, value }),
      clientContext,
      idempotency: undefined,
      condition: undefined,
      returnValue: false,
      bytesMax: SIBLINGS_RESPONSE_BYTES_MAX,
      reconcile: undefined,
    });
    if (result.kind === 'failed') throw refusalWithoutReports(result.problem);
  }

  /** A majority read counts only owners, because a fallback's hint can be older than what every owner has. */
  private quorum(timeoutMs: number, downAfterMs: number | undefined): Quorum {
    const majority = { ...majorityOfOwners(this.options.replicas(), timeoutMs), sloppy: true };
    if (downAfterMs === undefined) return majority;
    return {
      ...majority,
      pr: 0,
      pw: 0,
      levels: { r: 'quorum', w: 'quorum' },
      withoutOwners: 'proceed',
      downAfterMs,
    };
  }
}

/**
 * Strips the operation reports: a client that may read bucket properties need not have the right to see them.
 */
function refusalWithoutReports(problem: Problem): Refused {
  return new Refused({ ...problem, reports: undefined });
}
