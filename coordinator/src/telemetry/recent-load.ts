import { BUSY_LOAD, withoutCookie } from '@circlet/shared/api/busiest.ts';
import type { BusyEntry, Load } from '@circlet/shared/api/traffic.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { type FullKey, splitKey } from '@circlet/shared/ring/key.ts';
import { hash } from '../node/builtins.ts';
import { HeavyHitters } from './heavy-hitters.ts';

const INTERVAL_MS = 10_000;
const INTERVALS_KEPT = 6;
/** Beyond this load in an interval, only one small request in `SAMPLED_ONE_IN` is recorded. */
const UNSAMPLED_LOAD = 2_000;
const SAMPLED_ONE_IN = 8;
/** Of each kind, this many entries are listed for their load, and as many for their refusals. */
const LISTED = 10;
/** An entry with less of the load is listed only if it was refused. A key is not listed even then. */
const SHARE_MIN = 0.01;

const KINDS = ['caller', 'bucket', 'key', 'atomic_key', 'lock'] as const;
type Kind = BusyEntry['kind'];
export type KeyKind = Exclude<Kind, 'caller' | 'bucket'>;

/** What a request, or one of its operations, asks of the cluster. */
export interface Demand {
  /** Undefined if the request is malformed, or was refused before its body was read. */
  readonly bucket?: string | undefined;
  readonly key?: { readonly kind: KeyKind; readonly name: FullKey } | undefined;
  /** A get or put of a small value weighs 1. */
  readonly weight: number;
}

export interface RecentLoadOptions {
  readonly monotonicMs: () => number;
  readonly clusterKey: SipKey;
}

/** The load of the last minute, and the callers, buckets and keys that cause most of it. */
export class RecentLoad {
  private readonly options: RecentLoadOptions;
  /** Taking every eighth request instead could always miss one key of a client's cycle. */
  private readonly prng = new Prng(1);
  /** Oldest first. */
  private intervals: readonly Interval[] = [];

  constructor(options: RecentLoadOptions) {
    this.options = options;
  }

  /** Returns what a request of weight 1 should be recorded with. 0 leaves it out, which saves parsing its key. */
  sampledWeight(): number {
    if (this.advance().load.total < UNSAMPLED_LOAD) return 1;
    return this.prng.u32() % SAMPLED_ONE_IN === 0 ? SAMPLED_ONE_IN : 0;
  }

  /** `isRefused` tells whether the demand at an index got 429. */
  record(caller: string, demands: readonly Demand[], isRefused: (index: number) => boolean): void {
    const { load, refused } = this.advance();
    for (const [index, demand] of demands.entries()) {
      load.add(caller, demand);
      if (isRefused(index)) refused.add(caller, demand);
    }
  }

  /** Names a key only if `mayRead` allows its bucket. */
  list(mayRead: (bucket: string) => boolean): Load {
    this.advance();
    const loads = this.intervals.map(({ load }) => load);
    const refusals = this.intervals.map(({ refused }) => refused);
    const total = totalOf(loads);
    const busiest = KINDS.flatMap((kind) => {
      const [load, refused] = [totalsOf(loads, kind), totalsOf(refusals, kind)];
      const isKey = kind !== 'caller' && kind !== 'bucket';
      // A key can be a secret, and in a light load a single request has a large share.
      const least = SHARE_MIN * (isKey ? Math.max(total, BUSY_LOAD) : total);
      const heavy = heaviest(load).filter((name) => (load.get(name) ?? 0) >= least);
      const names = isKey ? heavy : [...heavy, ...heaviest(refused)];
      return Array.from(new Set(names), (name) => ({
        kind,
        ...this.describe(kind, name, mayRead),
        // A light name can have been dropped from the load, and not from the refusals.
        load: Math.max(load.get(name) ?? 0, refused.get(name) ?? 0),
        refused: refused.get(name) ?? 0,
      }));
    });
    return { total, refused: totalOf(refusals), busiest };
  }

  private describe(
    kind: Kind,
    name: string,
    mayRead: (bucket: string) => boolean,
  ): Pick<BusyEntry, 'name' | 'bucket' | 'id'> {
    if (kind === 'caller' || kind === 'bucket') return { name };
    const parts = splitKey(Buffer.from(name, 'latin1'));
    const bucket = Buffer.from(parts.bucket).toString();
    if (mayRead(bucket)) return { bucket, name: withoutCookie(Buffer.from(parts.key).toString()) };
    // With the secret, nobody can check a guess at the name.
    return { bucket, id: hash('sha256', `busy key ${this.options.clusterKey.join()} ${name}`).slice(0, 16) };
  }

  /** Forgets what is too old, and returns the present interval. */
  private advance(): Interval {
    const index = Math.floor(this.options.monotonicMs() / INTERVAL_MS);
    const last = this.intervals.at(-1);
    if (last?.index === index) return last;
    const next = { index, load: new Tally(), refused: new Tally() };
    this.intervals = [...this.intervals.filter((each) => each.index > index - INTERVALS_KEPT), next];
    return next;
  }
}

interface Interval {
  readonly index: number;
  readonly load: Tally;
  /** Apart from the load, because those who are refused may have little of it. */
  readonly refused: Tally;
}

/** Sums demands by caller, by bucket and by key. */
class Tally {
  total = 0;
  readonly byKind: Readonly<Record<Kind, HeavyHitters>> = {
    caller: new HeavyHitters(),
    bucket: new HeavyHitters(),
    key: new HeavyHitters(),
    atomic_key: new HeavyHitters(),
    lock: new HeavyHitters(),
  };

  add(caller: string, { bucket, key, weight }: Demand): void {
    this.total += weight;
    this.byKind.caller.add(caller, weight);
    if (bucket !== undefined) this.byKind.bucket.add(bucket, weight);
    if (key !== undefined) this.byKind[key.kind].add(latin1(key.name), weight);
  }
}

function totalOf(tallies: readonly Tally[]): number {
  return tallies.reduce((sum, { total }) => sum + total, 0);
}

function totalsOf(tallies: readonly Tally[], kind: Kind): ReadonlyMap<string, number> {
  const totals = new Map<string, number>();
  for (const { byKind } of tallies)
    for (const [name, total] of byKind[kind].totals) totals.set(name, (totals.get(name) ?? 0) + total);
  return totals;
}

function heaviest(totals: ReadonlyMap<string, number>): string[] {
  return [...totals]
    .toSorted(([, a], [, b]) => b - a)
    .slice(0, LISTED)
    .map(([name]) => name);
}
