import type { BucketProperties } from '@circlet/shared/api/buckets.ts';
import { LAST_WRITE_WINS, SIBLINGS } from '@circlet/shared/api/codes.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { TIMEOUT_MS_DEFAULT, TIMEOUT_MS_MIN, VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { DOWN_AFTER_MS_MIN, downAfterFor } from '../../core/cluster/absence.ts';
import { CLOCK_UNKNOWN } from '../clock-unknown.ts';
import { type Problem, Refused } from '../problems.ts';
import { NO_QUORUM_DEFAULTS, type QuorumDefaults } from './quorum-defaults.ts';
import { withEntry } from './registry-room.ts';
import { type RegistryRead, StoredRegistry, type StoredRegistryOptions } from './stored-registry.ts';
import { MISSING_RECONCILER, type ReconcilerPort, type Resolution } from './reconcile.ts';
import {
  EMPTY_REGISTRY,
  type BucketChange,
  type BucketEntry,
  entryAfter,
  isEmpty,
  mergeRegistries,
  propertiesOf,
  type Registry,
} from './registry.ts';
import type { Client, CoordinatorPort } from '../port.ts';
import { waitFor } from '../../telemetry/waits.ts';

/** A bucket's properties in the form that request handlers use. */
export interface BucketRules {
  readonly quorumDefaults: QuorumDefaults;
  readonly valueBytesMax: number;
  /** The TTL of a put that sends none. Undefined means no expiry. */
  readonly ttlSeconds: number | undefined;
  /** Undefined: clients get all concurrent values. */
  readonly reconcile: Resolution | undefined;
  /** The last write wins, so the coordinator's wall clock decides between concurrent writes. */
  readonly isLastWriteWins: boolean;
  /**
   * A put may replace unread values. Set only while a recent majority read confirms that the bucket is `lww`.
   */
  readonly mayOverwrite: boolean;
  /** False while most owners of the properties are down or overloaded, so that the rules may be outdated. */
  readonly isConfirmed: boolean;
  /** How much of the request's timeout went into waiting for the rules. */
  readonly waitedMs: number;
}

/** Returns what is left of a request's timeout after its wait for the rules. */
export function timeLeftAfter({ waitedMs }: BucketRules, timeoutMs: number): number {
  return Math.max(TIMEOUT_MS_MIN, Math.floor(timeoutMs - waitedMs));
}

const NO_RULES: BucketRules = {
  quorumDefaults: NO_QUORUM_DEFAULTS,
  valueBytesMax: VALUE_BYTES_MAX,
  ttlSeconds: undefined,
  reconcile: undefined,
  isLastWriteWins: false,
  mayOverwrite: false,
  isConfirmed: true,
  waitedMs: 0,
};

/** After this age, the next request refreshes the cache in the background. */
const REFRESH_MS = 2_000;
/**
 * After this age, requests wait for the refresh. A change must apply within five seconds.
 */
const STALE_MS = 4_000;
/** The delay before a failed refresh is retried. */
const RETRY_MS = 250;
/** A request may wait this long for a refresh before its own timeout begins. */
const GRACE_MS = 250;

export type BucketReader = Pick<Buckets, 'readAll'>;

export interface BucketsOptions extends StoredRegistryOptions {
  readonly port: Pick<CoordinatorPort, 'cluster'>;
  readonly reconcilers: ReconcilerPort;
  readonly monotonicMs: () => number;
  /** Milliseconds since the Unix epoch. Undefined while the time is not known. */
  readonly nowMs: () => number | undefined;
  readonly log: (event: LogEvent) => void;
}

/**
 * Caches the bucket properties, which are stored in the cluster itself (rule 23). A request that finds the cache stale
 * waits for their owners, or fails. Once those are down, the cached properties stay in force (rule 44), with one
 * exception: a put no longer replaces unread values.
 */
export class Buckets {
  private readonly options: BucketsOptions;
  private readonly stored: StoredRegistry;
  private registry = EMPTY_REGISTRY;
  /** Keyed by the bucket name's bytes, as they appear in full keys. */
  private rules: ReadonlyMap<string, BucketRules> = new Map();
  /** Start time of the newest read that a majority of the owners answered. */
  private lastMajorityReadMs = Number.NEGATIVE_INFINITY;
  /** Start time of the newest refresh that has let requests go on, with or without a majority. */
  private lastRefreshMs = Number.NEGATIVE_INFINITY;
  /** The cluster's `bucketChanges` at the start of that refresh. */
  private refreshedChanges: number | undefined;
  /** Start time of the newest refresh, whatever became of it. */
  private lastAttemptMs = Number.NEGATIVE_INFINITY;
  private hasFailed = false;
  /** The running refreshes, by their timeout. Each resolves to the problem for the requests that wait for it, if any. */
  private readonly refreshes = new Map<number, Promise<Problem | undefined>>();
  /** For each bucket with changes in progress, the one that came last. */
  private readonly lastChanges = new Map<string, Promise<BucketEntry>>();

  constructor(options: BucketsOptions) {
    this.options = options;
    this.stored = new StoredRegistry(options);
  }

  /** Returns the rules of the key's bucket. Throws Refused if the cache is stale and cannot be refreshed in time. */
  async rulesFor(key: FullKey, use: 'read' | 'write', timeoutMs = TIMEOUT_MS_DEFAULT): Promise<BucketRules> {
    const { monotonicMs } = this.options;
    const beganMs = monotonicMs();
    let problem = this.isStale ? await waitFor('properties', this.refreshWithin(timeoutMs)) : undefined;
    // That refresh may have begun before the change.
    if (problem === undefined && this.isOutdated)
      problem = await waitFor('properties', this.refreshWithin(timeoutMs));
    if (problem !== undefined) throw new Refused(withoutProperties(problem, use));
    return { ...this.lookUp(key), waitedMs: Math.max(0, monotonicMs() - beganMs - GRACE_MS) };
  }

  /** Returns the rules without a promise, or undefined if the caller must wait for {@link rulesFor}. */
  cachedRulesFor(key: FullKey): BucketRules | undefined {
    if (this.isStale) return undefined;
    const isDue = this.options.monotonicMs() - this.lastAttemptMs > (this.hasFailed ? RETRY_MS : REFRESH_MS);
    if (isDue) void this.refreshWithin(TIMEOUT_MS_DEFAULT);
    return this.lookUp(key);
  }

  private get isStale(): boolean {
    return this.options.monotonicMs() - this.lastRefreshMs > STALE_MS || this.isOutdated;
  }

  private get isOutdated(): boolean {
    return this.options.port.cluster.bucketChanges !== this.refreshedChanges;
  }

  /** Whether a majority has confirmed the cache so recently that it has every change that must apply by now. */
  private get isConfirmed(): boolean {
    return this.options.monotonicMs() - this.lastMajorityReadMs <= STALE_MS;
  }

  /** Returns whether a put may replace unread values at this moment. */
  mayOverwrite(key: FullKey): boolean {
    return this.lookUp(key).mayOverwrite;
  }

  private lookUp(key: FullKey): BucketRules {
    const name = this.rules.size === 0 ? '' : latin1(key, 1, 1 + (key[0] ?? 0));
    const rules = this.rules.get(name) ?? NO_RULES;
    return this.isConfirmed ? rules : { ...rules, mayOverwrite: false, isConfirmed: false };
  }

  /**
   * Reads all buckets that have properties, ordered by name. Throws Refused if the cluster cannot be read.
   */
  async readAll(): Promise<readonly BucketEntry[]> {
    const { registry } = await this.read(TIMEOUT_MS_DEFAULT);
    return [...registry.values()].filter((entry) => !isEmpty(entry));
  }

  /** Reads one bucket's entry, or undefined if it has none. Throws Refused if the cluster cannot be read. */
  async readOne(bucket: string): Promise<BucketEntry | undefined> {
    return (await this.read(TIMEOUT_MS_DEFAULT)).registry.get(bucket);
  }

  /**
   * Changes a bucket's properties. The changes of one bucket take turns within this coordinator. Throws Refused,
   * whose `outcome` says whether the change may still take effect.
   */
  async change(bucket: string, change: BucketChange, client?: Client): Promise<BucketEntry> {
    const apply = (): Promise<BucketEntry> => this.apply(bucket, change, client);
    const previous = this.lastChanges.get(bucket);
    const applied = previous === undefined ? apply() : waitFor('properties', previous).then(apply, apply);
    this.lastChanges.set(bucket, applied);
    try {
      return await applied;
    } finally {
      if (this.lastChanges.get(bucket) === applied) this.lastChanges.delete(bucket);
    }
  }

  private async apply(
    bucket: string,
    change: BucketChange,
    client: Client | undefined,
  ): Promise<BucketEntry> {
    const { registry, clientContext } = await this.read(TIMEOUT_MS_DEFAULT).catch(nothingWritten);
    const nowMs = this.options.nowMs();
    if (nowMs === undefined) throw new Refused(CLOCK_UNKNOWN);
    const before = registry.get(bucket) ?? { bucket, version: 0, changedAtMs: 0, properties: {} };
    const entry = entryAfter(before, change, Math.max(0, Math.floor(nowMs)));
    if (before.version === 0 && isEmpty(entry)) return before;
    const changed = withEntry(registry, entry);
    await this.stored.write(changed, clientContext, TIMEOUT_MS_DEFAULT, client);
    this.adopt(changed, this.options.monotonicMs());
    return entry;
  }

  private refreshWithin(timeoutMs: number): Promise<Problem | undefined> {
    const running = this.refreshes.get(timeoutMs);
    if (running !== undefined) return running;
    const refresh = this.refresh(timeoutMs).finally(() => this.refreshes.delete(timeoutMs));
    this.refreshes.set(timeoutMs, refresh);
    return refresh;
  }

  /** Never rejects. Returns the problem if requests must not go on with the cache. */
  private async refresh(timeoutMs: number): Promise<Problem | undefined> {
    const beganMs = this.options.monotonicMs();
    const { bucketChanges } = this.options.port.cluster;
    this.lastAttemptMs = beganMs;
    // All requests depend on these few owners. If no change is known, they are given up on before the cache is stale.
    const hasKnownChange = this.isOutdated;
    const downAfterMs = hasKnownChange ? downAfterFor(timeoutMs) : DOWN_AFTER_MS_MIN;
    try {
      const { isPartial } = await this.read(Math.max(timeoutMs, GRACE_MS), downAfterMs);
      this.recordOutcome(isPartial ? 'quorum_unavailable' : undefined);
    } catch (error) {
      const problem = error instanceof Refused ? error.problem : undefined;
      this.recordOutcome(problem?.code ?? 'unreadable');
      // Waiting would not mend a damaged value, and would spread the overload of a few nodes to all requests.
      const isAnswer = problem === undefined || problem.code === 'internal';
      if (!isAnswer && (problem.code !== 'overloaded' || hasKnownChange)) return problem;
    }
    if (beganMs < this.lastRefreshMs) return undefined;
    this.lastRefreshMs = beganMs;
    this.refreshedChanges = bucketChanges;
    return undefined;
  }

  private recordOutcome(failure: string | undefined): void {
    if (failure !== undefined && !this.hasFailed)
      this.options.log({ level: 'warn', event: 'bucket_properties_unread', fields: { code: failure } });
    this.hasFailed = failure !== undefined;
  }

  private async read(timeoutMs: number, downAfterMs?: number): Promise<RegistryRead> {
    const beganMs = this.options.monotonicMs();
    const result = await this.stored.read(timeoutMs, downAfterMs);
    // Fewer replicas than a majority may be behind the cache, or ahead of it.
    if (result.isPartial) this.cache(mergeRegistries(this.registry, result.registry));
    else this.adopt(result.registry, beganMs);
    return result;
  }

  /**
   * Updates the cache, unless it holds the result of a read that started later and is therefore at least as
   * new.
   */
  private adopt(registry: Registry, beganMs: number): void {
    if (beganMs < this.lastMajorityReadMs) return;
    this.lastMajorityReadMs = beganMs;
    this.cache(registry);
  }

  private cache(registry: Registry): void {
    if (registry === this.registry) return;
    this.registry = registry;
    const rules = [...registry.values()].map(
      (entry) => [latin1(Buffer.from(entry.bucket)), this.rulesOf(propertiesOf(entry))] as const,
    );
    this.rules = new Map(rules);
  }

  private rulesOf({
    valueBytes = VALUE_BYTES_MAX,
    ttlSeconds,
    reconcile = SIBLINGS,
    ...quorum
  }: BucketProperties): BucketRules {
    const isLastWriteWins = reconcile === LAST_WRITE_WINS;
    const { reconcilers } = this.options;
    const module = reconcile === SIBLINGS ? undefined : (reconcilers.get(reconcile) ?? MISSING_RECONCILER);
    return {
      quorumDefaults: quorumDefaultsOf(quorum),
      valueBytesMax: valueBytes,
      ttlSeconds,
      reconcile: isLastWriteWins ? LAST_WRITE_WINS : module,
      isLastWriteWins,
      mayOverwrite: isLastWriteWins,
      isConfirmed: true,
      waitedMs: 0,
    };
  }
}

/** Converts quorum properties to the form of query parameters. */
function quorumDefaultsOf(
  quorum: Pick<BucketProperties, 'r' | 'w' | 'pr' | 'pw' | 'sloppy'>,
): QuorumDefaults {
  const defined = Object.entries(quorum).filter(([, value]) => value !== undefined);
  return defined.length === 0
    ? NO_QUORUM_DEFAULTS
    : Object.fromEntries(defined.map(([name, value]) => [name, `${value}`]));
}

/** Returns the problem of a request that was not begun, because the read of the properties had this problem. */
function withoutProperties(problem: Problem, use: 'read' | 'write'): Problem {
  const isQuorum = problem.code === 'timeout' || problem.code === 'quorum_unavailable';
  const detail = isQuorum ? UNREAD_DETAIL : problem.detail;
  if (use === 'read') return { ...problem, detail };
  return { ...problem, code: isQuorum ? 'quorum_unavailable' : problem.code, detail, outcome: 'none' };
}

const UNREAD_DETAIL =
  'Too few replicas responded when the coordinator read the bucket properties. Nothing was changed, so it is safe to retry.';

/** A change fails before it is sent if the read that precedes it fails. */
function nothingWritten(error: unknown): never {
  throw error instanceof Refused ? new Refused({ ...error.problem, outcome: 'none' }) : error;
}
