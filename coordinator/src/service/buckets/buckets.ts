import type { BucketProperties } from '@circlet/api/buckets.ts';
import { LAST_WRITE_WINS, SIBLINGS } from '@circlet/api/codes.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { TIMEOUT_MS_DEFAULT, VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { CLOCK_UNKNOWN } from '../clock-unknown.ts';
import { Refused } from '../problems.ts';
import { NO_QUORUM_DEFAULTS, type QuorumDefaults } from './quorum-defaults.ts';
import { withEntry } from './registry-room.ts';
import { StoredRegistry, type StoredRegistryOptions } from './stored-registry.ts';
import { MISSING_RECONCILER, type Reconcilers, type Resolution } from './reconcile.ts';
import {
  EMPTY_REGISTRY,
  type BucketChange,
  type BucketEntry,
  entryAfter,
  isEmpty,
  propertiesOf,
  type Registry,
} from './registry.ts';
import type { CoordinatorPort } from '../port.ts';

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
}

const NO_RULES: BucketRules = {
  quorumDefaults: NO_QUORUM_DEFAULTS,
  valueBytesMax: VALUE_BYTES_MAX,
  ttlSeconds: undefined,
  reconcile: undefined,
  isLastWriteWins: false,
  mayOverwrite: false,
};

/** After this age, the next request refreshes the cache in the background. */
const REFRESH_MS = 2_000;
/**
 * After this age, requests wait for the refresh. A change must apply within five seconds, and a put may use
 * one of them.
 */
const STALE_MS = 4_000;
/** The delay before a failed refresh is retried. */
const RETRY_MS = 250;
/** The timeout of a refresh, which requests may be waiting for. */
const READ_TIMEOUT_MS = 250;
/** A put that takes its bucket's TTL waits longer, because a value that misses it stays for ever. */
const CONFIRM_TIMEOUT_MS = TIMEOUT_MS_DEFAULT / 2;

export type BucketReader = Pick<Buckets, 'readAll'>;

export interface BucketsOptions extends StoredRegistryOptions {
  readonly port: Pick<CoordinatorPort, 'cluster'>;
  readonly reconcilers: Reconcilers;
  readonly monotonicMs: () => number;
  /** Milliseconds since the Unix epoch. Undefined while the time is not known. */
  readonly nowMs: () => number | undefined;
  readonly log: (event: LogEvent) => void;
}

/**
 * Caches the bucket properties, which are stored in the cluster itself (rule 23). While they cannot be read,
 * the cached properties stay in force, with one exception: a put no longer replaces unread values.
 */
export class Buckets {
  private readonly options: BucketsOptions;
  private readonly stored: StoredRegistry;
  private registry = EMPTY_REGISTRY;
  /** Keyed by the bucket name's bytes, as they appear in full keys. */
  private rules: ReadonlyMap<string, BucketRules> = new Map();
  private hasRead = false;
  /** Start time of the newest read that a majority of the owners answered. */
  private lastMajorityReadMs = Number.NEGATIVE_INFINITY;
  /** Start time of the last refresh that has ended, successfully or not. */
  private lastRefreshMs = Number.NEGATIVE_INFINITY;
  /** The cluster's `bucketChanges` at the start of that refresh. */
  private refreshedChanges: number | undefined;
  private hasFailed = false;
  private refreshing: Promise<void> | undefined;
  private confirming: Promise<void> | undefined;
  /** Start time of the last read for {@link confirm}. */
  private lastConfirmMs = Number.NEGATIVE_INFINITY;
  /** Puts have waited in vain since the last majority read, so further ones do not wait. */
  private hasWaitedInVain = false;
  /** For each bucket with changes in progress, the one that came last. */
  private readonly lastChanges = new Map<string, Promise<BucketEntry>>();

  constructor(options: BucketsOptions) {
    this.options = options;
    this.stored = new StoredRegistry(options);
  }

  /** Returns the rules of the key's bucket, refreshing the cache when it is due. */
  async rulesFor(key: FullKey): Promise<BucketRules> {
    const cached = this.cachedRulesFor(key);
    if (cached !== undefined) return cached;
    await this.refreshing;
    // That refresh may have begun before the change.
    if (this.isOutdated) await (this.refreshing ??= this.refresh());
    return this.lookUp(key);
  }

  /** Does the same without a promise. Returns undefined if the cache is stale, so that the caller must wait. */
  cachedRulesFor(key: FullKey): BucketRules | undefined {
    const ageMs = this.options.monotonicMs() - this.lastRefreshMs;
    // Until a read has succeeded, every request starts a refresh, but only the first waits for it.
    if (ageMs > (this.hasFailed ? RETRY_MS : REFRESH_MS) || !this.hasRead || this.isOutdated)
      this.refreshing ??= this.refresh();
    return ageMs > STALE_MS || this.isOutdated ? undefined : this.lookUp(key);
  }

  private get isOutdated(): boolean {
    return this.options.port.cluster.bucketChanges !== this.refreshedChanges;
  }

  /** Whether a majority has confirmed the cache so recently that it has every change that must apply by now. */
  get isConfirmed(): boolean {
    return this.options.monotonicMs() - this.lastMajorityReadMs <= STALE_MS;
  }

  /** Gives slow owners more time than a refresh does, and returns whether the cache is confirmed then. */
  async confirm(): Promise<boolean> {
    if (!this.hasRead || this.options.monotonicMs() - this.lastConfirmMs > RETRY_MS)
      this.confirming ??= this.readPatiently();
    if (!this.hasWaitedInVain) await this.confirming;
    return this.isConfirmed;
  }

  private async readPatiently(): Promise<void> {
    const { monotonicMs } = this.options;
    this.lastConfirmMs = monotonicMs();
    try {
      await this.read(CONFIRM_TIMEOUT_MS, true);
    } catch (error) {
      this.recordFailure(error);
      this.hasWaitedInVain ||= monotonicMs() - this.lastConfirmMs > READ_TIMEOUT_MS;
    }
    this.confirming = undefined;
  }

  private lookUp(key: FullKey): BucketRules {
    if (this.rules.size === 0) return NO_RULES;
    const rules = this.rules.get(latin1(key, 1, 1 + (key[0] ?? 0))) ?? NO_RULES;
    const isOutdated = rules.mayOverwrite && !this.isConfirmed;
    return isOutdated ? { ...rules, mayOverwrite: false } : rules;
  }

  /**
   * Reads all buckets that have properties, ordered by name. Throws Refused if the cluster cannot be read.
   */
  async readAll(): Promise<readonly BucketEntry[]> {
    const { registry } = await this.read(TIMEOUT_MS_DEFAULT, true);
    return [...registry.values()].filter((entry) => !isEmpty(entry));
  }

  /** Reads one bucket's entry, or undefined if it has none. Throws Refused if the cluster cannot be read. */
  async readOne(bucket: string): Promise<BucketEntry | undefined> {
    return (await this.read(TIMEOUT_MS_DEFAULT, true)).registry.get(bucket);
  }

  /**
   * Changes a bucket's properties. The changes of one bucket take turns within this coordinator. Throws Refused,
   * whose `outcome` says whether the change may still take effect.
   */
  async change(bucket: string, change: BucketChange): Promise<BucketEntry> {
    const apply = (): Promise<BucketEntry> => this.apply(bucket, change);
    const applied = this.lastChanges.get(bucket)?.then(apply, apply) ?? apply();
    this.lastChanges.set(bucket, applied);
    try {
      return await applied;
    } finally {
      if (this.lastChanges.get(bucket) === applied) this.lastChanges.delete(bucket);
    }
  }

  private async apply(bucket: string, change: BucketChange): Promise<BucketEntry> {
    const { registry, clientContext } = await this.read(TIMEOUT_MS_DEFAULT, true).catch(nothingWritten);
    const nowMs = this.options.nowMs();
    if (nowMs === undefined) throw new Refused(CLOCK_UNKNOWN);
    const before = registry.get(bucket) ?? { bucket, version: 0, changedAtMs: 0, properties: {} };
    const entry = entryAfter(before, change, Math.max(0, Math.floor(nowMs)));
    if (before.version === 0 && isEmpty(entry)) return before;
    const changed = withEntry(registry, entry);
    await this.stored.write(changed, clientContext, TIMEOUT_MS_DEFAULT);
    this.adopt(changed, this.options.monotonicMs(), true);
    return entry;
  }

  /** Never rejects: after a failure, the cached properties stay in force. */
  private async refresh(): Promise<void> {
    const beganMs = this.options.monotonicMs();
    const { bucketChanges } = this.options.port.cluster;
    const knowsTime = this.options.nowMs() !== undefined;
    try {
      await this.read(READ_TIMEOUT_MS, true);
      this.hasFailed = false;
    } catch (error) {
      this.recordFailure(error);
      // A read from fewer replicas may be older than the cache, so use one only while the cache is empty.
      if (!this.hasRead) await this.read(READ_TIMEOUT_MS, false).catch(() => undefined);
    }
    // Without the time, no read was sent. The first request that can run must still wait for the properties.
    if (knowsTime) this.lastRefreshMs = beganMs;
    this.refreshedChanges = bucketChanges;
    this.refreshing = undefined;
  }

  private recordFailure(error: unknown): void {
    const code = error instanceof Refused ? error.problem.code : 'unreadable';
    if (!this.hasFailed)
      this.options.log({ level: 'warn', event: 'bucket_properties_unread', fields: { code } });
    this.hasFailed = true;
  }

  private async read(timeoutMs: number, needsMajority: boolean) {
    const beganMs = this.options.monotonicMs();
    const result = await this.stored.read(timeoutMs, needsMajority);
    this.adopt(result.registry, beganMs, needsMajority);
    return result;
  }

  /**
   * Updates the cache, unless it holds the result of a read that started later and is therefore at least as
   * new.
   */
  private adopt(registry: Registry, beganMs: number, needsMajority: boolean): void {
    // A majority read also outranks a later one from fewer replicas.
    if (needsMajority ? beganMs < this.lastMajorityReadMs : this.hasRead) return;
    this.hasRead = true;
    if (needsMajority) {
      this.lastMajorityReadMs = beganMs;
      this.hasWaitedInVain = false;
    }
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

/** A change fails before it is sent if the read that precedes it fails. */
function nothingWritten(error: unknown): never {
  throw error instanceof Refused ? new Refused({ ...error.problem, outcome: 'none' }) : error;
}
