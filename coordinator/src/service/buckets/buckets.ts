import type { BucketProperties } from '@circlet/api/buckets.ts';
import { LAST_WRITE_WINS, SIBLINGS } from '@circlet/api/codes.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { TIMEOUT_MS_DEFAULT, VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { type FullKey, splitKey } from '@circlet/shared/ring/key.ts';
import { Refused } from '../problems.ts';
import { NO_PRESET, type Preset } from './quorum-preset.ts';
import { KeptRegistry, type KeptRegistryOptions } from './registry-cache.ts';
import { MISSING_RECONCILER, type Reconcilers, type Resolution } from './reconcile.ts';
import { EMPTY, type Entry, propertiesOf, type Registry } from './registry.ts';

/** What a bucket asks of the requests about its keys. */
export interface BucketRules {
  readonly preset: Preset;
  readonly valueBytesMax: number;
  /** Of a put that names none; undefined: its value stays. */
  readonly ttlSeconds: number | undefined;
  /** Undefined: clients get all concurrent values. */
  readonly reconcile: Resolution | undefined;
  /** The last write wins, so the coordinator's wall clock decides between concurrent writes. */
  readonly isTimed: boolean;
  /** A put may replace what nobody has seen: that is so only where it is known for sure, and now. */
  readonly isOverwritten: boolean;
}

const NO_RULES: BucketRules = {
  preset: NO_PRESET,
  valueBytesMax: VALUE_BYTES_MAX,
  ttlSeconds: undefined,
  reconcile: undefined,
  isTimed: false,
  isOverwritten: false,
};

/** What is older than this is read again by the next request, which does not wait for it, */
const REFRESH_MS = 2_000;
/** unless it is as old as this: a change is in force everywhere within five seconds, one of which is for what a put does by it. */
const STALE_MS = 4_000;
/** After a failed read, the next one comes this soon. */
const RETRY_MS = 250;
/** A request waits no longer for it. */
const READ_TIMEOUT_MS = 250;
/** An entry without properties goes when no coordinator can still have what was before it. */
const FORGOTTEN_MS = 30 * 86_400_000;

export interface BucketsOptions extends KeptRegistryOptions {
  readonly reconcilers: Reconcilers;
  readonly monotonicMs: () => number;
  readonly wallClockMs: () => number;
  readonly log: (notice: LogEvent) => void;
}

/**
 * Bucket properties, kept in the cluster itself (protocol.md, rule 23) and cached by each coordinator. A cluster that cannot be read
 * keeps serving by what was known last, but for one thing: no put replaces what it has not seen on the strength of that.
 */
export class Buckets {
  private readonly options: BucketsOptions;
  private readonly kept: KeptRegistry;
  private registry = EMPTY;
  /** By the bytes of their names, as keys have them. */
  private rules: ReadonlyMap<string, BucketRules> = new Map();
  /** When the newest read began that has succeeded, */
  private knownMs = Number.NEGATIVE_INFINITY;
  /** and the newest of those that a majority of the owners answered. */
  private sureMs = Number.NEGATIVE_INFINITY;
  /** When the last one began that has ended, well or not. */
  private askedMs = Number.NEGATIVE_INFINITY;
  private hasFailed = false;
  private refreshing: Promise<void> | undefined;

  constructor(options: BucketsOptions) {
    this.options = options;
    this.kept = new KeptRegistry(options);
  }

  async of(key: FullKey): Promise<BucketRules> {
    const { monotonicMs } = this.options;
    const ageMs = monotonicMs() - this.askedMs;
    // Where nothing is known yet, each request asks; only the first one waits.
    if (ageMs > (this.hasFailed ? RETRY_MS : REFRESH_MS) || !this.isKnown) {
      this.refreshing ??= this.refresh();
      if (ageMs > STALE_MS) await this.refreshing;
    }
    if (this.rules.size === 0) return NO_RULES;
    const rules = this.rules.get(latin1(splitKey(key).bucket)) ?? NO_RULES;
    const isOutdated = rules.isOverwritten && monotonicMs() - this.sureMs > STALE_MS;
    return isOutdated ? { ...rules, isOverwritten: false } : rules;
  }

  /** Those of which something was said, in the order of their names. Throws Refused when the cluster cannot be read. */
  async all(): Promise<readonly Entry[]> {
    const { registry } = await this.read(TIMEOUT_MS_DEFAULT, true);
    return [...registry.values()].filter((entry) => !isEmpty(entry));
  }

  /** Undefined when nothing was ever said of it. Throws Refused when the cluster cannot be read. */
  async one(bucket: string): Promise<Entry | undefined> {
    return (await this.read(TIMEOUT_MS_DEFAULT, true)).registry.get(bucket);
  }

  /** Replaces what was said of the bucket. Throws Refused, which tells whether it may be in force all the same. */
  async set(bucket: string, properties: BucketProperties): Promise<Entry> {
    const { registry, sent } = await this.read(TIMEOUT_MS_DEFAULT, true);
    const nowMs = Math.max(0, Math.floor(this.options.wallClockMs()));
    const before = registry.get(bucket);
    const entry = { bucket, version: (before?.version ?? 0) + 1, changedAtMs: nowMs, properties };
    if (before === undefined && isEmpty(entry)) return { ...entry, version: 0, changedAtMs: 0 };
    const others = [...registry.values()].filter(
      (other) => !isEmpty(other) || other.changedAtMs > nowMs - FORGOTTEN_MS,
    );
    const changed = new Map(others.map((other) => [other.bucket, other])).set(bucket, entry);
    await this.kept.write(changed, sent, TIMEOUT_MS_DEFAULT);
    this.adopt(changed, this.options.monotonicMs(), true);
    return entry;
  }

  private get isKnown(): boolean {
    return this.knownMs !== Number.NEGATIVE_INFINITY;
  }

  /** Never rejects: what was known goes on being in force. */
  private async refresh(): Promise<void> {
    const beganMs = this.options.monotonicMs();
    try {
      await this.read(READ_TIMEOUT_MS, true);
      this.hasFailed = false;
    } catch (error) {
      const code = error instanceof Refused ? error.problem.code : 'unreadable';
      if (!this.hasFailed)
        this.options.log({ level: 'warn', event: 'bucket_properties_unread', fields: { code } });
      this.hasFailed = true;
      // What fewer know may be older than what is known here; where that is nothing, it is better.
      if (!this.isKnown) await this.read(READ_TIMEOUT_MS, false).catch(() => undefined);
    }
    this.askedMs = beganMs;
    this.refreshing = undefined;
  }

  private async read(timeoutMs: number, isFirm: boolean) {
    const beganMs = this.options.monotonicMs();
    const reading = await this.kept.read(timeoutMs, isFirm);
    this.adopt(reading.registry, beganMs, isFirm);
    return reading;
  }

  /** Of two reads the one that began later knows more, whichever ends first. */
  private adopt(registry: Registry, beganMs: number, isFirm: boolean): void {
    if (beganMs < this.knownMs) return;
    this.knownMs = beganMs;
    if (isFirm) this.sureMs = beganMs;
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
    const isTimed = reconcile === LAST_WRITE_WINS;
    const { reconcilers } = this.options;
    const module = reconcile === SIBLINGS ? undefined : (reconcilers.by(reconcile) ?? MISSING_RECONCILER);
    return {
      preset: presetOf(quorum),
      valueBytesMax: valueBytes,
      ttlSeconds,
      reconcile: isTimed ? LAST_WRITE_WINS : module,
      isTimed,
      isOverwritten: isTimed,
    };
  }
}

/** As a request would name them. */
function presetOf(quorum: Pick<BucketProperties, 'r' | 'w' | 'pr' | 'pw' | 'sloppy'>): Preset {
  const said = Object.entries(quorum).filter(([, value]) => value !== undefined);
  return said.length === 0 ? NO_PRESET : Object.fromEntries(said.map(([name, value]) => [name, `${value}`]));
}

function isEmpty({ properties }: Pick<Entry, 'properties'>): boolean {
  return Object.keys(properties).length === 0;
}
