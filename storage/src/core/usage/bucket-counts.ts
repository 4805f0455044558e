import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import { binary, type Infer, list, signed, struct, varint } from '@circlet/shared/codec/schema.ts';
import { BUCKET_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { SortedList } from '../store/sorted-list.ts';
import type { LiveValue } from './live-value.ts';

interface Amount {
  keys: number;
  bytes: number;
}

export interface Count extends Amount {
  readonly name: string;
}

/** What a row write does to the count of its bucket. */
export interface CountChange {
  readonly bucket: string;
  readonly old: LiveValue | undefined;
  readonly next: LiveValue | undefined;
}

export interface CountLimits {
  /** Further buckets share one count. The two kinds of key in a bucket take one each. */
  readonly buckets: number;
  /** With more slots than this, new ones are as long as the time to their keys' expiry. */
  readonly slots: number;
}

/** About 40 MB and 10 MB. */
const LIMITS: CountLimits = { buckets: 250_000, slots: 100_000 };

/**
 * The live keys and value bytes of each bucket.
 *
 * Nothing is written when a value expires, so a key with a TTL is also added to a **slot**: the keys of one bucket
 * that leave its count at the same second. That second is the expiry, rounded up to a power of two of at most 1/32 of
 * the time left. A key thus leaves the count at most 3% of its TTL late, and a bucket has at most 64 slots for each
 * doubling of the TTL.
 */
export class BucketCounts {
  /** The keys of all buckets. */
  keys = 0;
  /** The latest time that `advance` was given, in seconds since 1970. */
  nowSeconds = 0;
  private readonly limits: CountLimits;
  private readonly byName = new Map<string, Count>();
  private readonly sorted = new SortedList<Pick<Count, 'name'>, Count>(compareNames);
  /** The slots, by the second at which they end. */
  private readonly slots = new Map<number, Map<Count, Amount>>();
  private slotCount = 0;

  constructor(wallMs: number, limits = LIMITS) {
    this.limits = limits;
    this.advance(wallMs);
  }

  /** Whether some buckets have no count of their own. */
  get isCapped(): boolean {
    return this.byName.has(OTHERS);
  }

  get hasSlots(): boolean {
    return this.slotCount > 0;
  }

  replace({ bucket, old, next }: CountChange): void {
    if (next !== undefined) this.add(bucket, next);
    if (old !== undefined) this.remove(bucket, old);
  }

  add(name: string, { bytes, expiresAtMs }: LiveValue): void {
    const expiry = Math.ceil(expiresAtMs / 1000);
    if (expiry <= this.nowSeconds) return;
    // While buckets share a count, none gets its own, or `remove` would not know where to look.
    const count =
      this.byName.get(name) ??
      this.byName.get(OTHERS) ??
      this.create(this.byName.size < this.limits.buckets ? name : OTHERS);
    this.change(count, 1, bytes);
    if (expiry === Number.POSITIVE_INFINITY) return;
    const step = this.stepFor(expiry) * (this.slotCount < this.limits.slots ? 1 : 2 * STEPS_PER_TTL);
    const slot = this.slotOf(count, roundUp(expiry, step));
    slot.keys++;
    slot.bytes += bytes;
  }

  /** Undoes an `add`. A value that has expired is left to its slot, which may have ended already. */
  remove(name: string, { bytes, expiresAtMs }: LiveValue): void {
    const expiry = Math.ceil(expiresAtMs / 1000);
    const count = this.byName.get(name) ?? this.byName.get(OTHERS);
    if (expiry <= this.nowSeconds || count === undefined) return;
    if (expiry !== Number.POSITIVE_INFINITY) this.leaveSlot(count, expiry, bytes);
    this.change(count, -1, -bytes);
  }

  /**
   * A row does not say when it was added, so this takes the earliest slot that the key can be in. If that is another
   * key's, the two swap places: the later slot is one that the other key can be in as well.
   */
  private leaveSlot(count: Count, expiry: number, bytes: number): void {
    for (let step = this.stepFor(expiry); step <= STEP_MAX; step *= 2) {
      const ending = this.slots.get(roundUp(expiry, step));
      const slot = ending?.get(count);
      if (ending === undefined || slot === undefined || slot.keys === 0) continue;
      slot.keys--;
      slot.bytes -= bytes;
      if (slot.keys === 0 && slot.bytes === 0 && ending.delete(count)) this.slotCount--;
      return;
    }
  }

  /** Subtracts the slots that have ended. */
  advance(wallMs: number): void {
    const nowSeconds = Math.floor(wallMs / 1000);
    if (nowSeconds <= this.nowSeconds) return;
    this.nowSeconds = nowSeconds;
    for (const [end, ending] of this.slots) {
      if (end > nowSeconds) continue;
      for (const [count, { keys, bytes }] of ending) this.change(count, -keys, -bytes);
      this.slotCount -= ending.size;
      this.slots.delete(end);
    }
  }

  /**
   * Like {@link advance}, but returns false if the counts can no longer be trusted. A clock that was far behind made short TTLs
   * look long, and such keys would leave the counts hours late.
   */
  advanceUnlessStepped(wallMs: number): boolean {
    const hasStepped = wallMs - 1000 * this.nowSeconds > CLOCK_STEP_MS;
    this.advance(wallMs);
    return !hasStepped || !this.hasSlots;
  }

  /** Returns the counts of the buckets after `name`, in byte order. */
  page(name: string, limit: number): Count[] {
    const page: Count[] = [];
    for (const count of this.sorted.from({ name })) {
      // After a swap of slots, the bytes are approximate until both have ended.
      if (count.name !== name) page.push({ ...count, bytes: Math.max(0, count.bytes) });
      if (page.length >= limit) break;
    }
    return page;
  }

  snapshot(): Snapshot {
    const slots = [...this.slots].flatMap(([end, ending]) =>
      [...ending].flatMap(([{ name, keys }, slot]) => (keys === 0 ? [] : [{ name, end, ...slot }])),
    );
    return { nowSeconds: this.nowSeconds, counts: [...this.byName.values()], slots };
  }

  /** Throws {@link DecodeError}. */
  static restore({ nowSeconds, counts, slots }: Snapshot): BucketCounts {
    const restored = new BucketCounts(nowSeconds * 1000);
    for (const { name, keys, bytes } of counts) restored.change(restored.create(name), keys, bytes);
    for (const { name, end, keys, bytes } of slots) {
      const count = restored.byName.get(name);
      if (count === undefined) throw new DecodeError('a slot without a count');
      Object.assign(restored.slotOf(count, end), { keys, bytes });
    }
    return restored;
  }

  private create(name: string): Count {
    const count = { name, keys: 0, bytes: 0 };
    this.byName.set(name, count);
    this.sorted.add(count);
    return count;
  }

  private change(count: Count, keys: number, bytes: number): void {
    count.keys += keys;
    count.bytes += bytes;
    this.keys += keys;
    // A count that is gone can still have slots with bytes but no keys.
    if (count.keys > 0 || this.byName.get(count.name) !== count) return;
    this.byName.delete(count.name);
    this.sorted.remove(count);
  }

  private slotOf(count: Count, end: number): Amount {
    const ending = this.slots.getOrInsertComputed(end, () => new Map<Count, Amount>());
    let slot = ending.get(count);
    if (slot === undefined) {
      slot = { keys: 0, bytes: 0 };
      ending.set(count, slot);
      this.slotCount++;
    }
    return slot;
  }

  private stepFor(expiry: number): number {
    return 1 << (31 - Math.clz32(Math.max(1, Math.min(2 ** 30, (expiry - this.nowSeconds) / STEPS_PER_TTL))));
  }
}

/** The name of the shared count. No bucket has it, and it sorts first, so no page includes it. */
const OTHERS = '';
const STEPS_PER_TTL = 32;
/** A smaller step keeps an expired key in the counts for two more minutes at most. */
const CLOCK_STEP_MS = 3_600_000;
const STEP_MAX = 2 ** 30 * 2 * STEPS_PER_TTL;

const roundUp = (seconds: number, step: number): number => Math.ceil(seconds / step) * step;

function compareNames(a: Pick<Count, 'name'>, b: Pick<Count, 'name'>): number {
  return a.name < b.name ? -1 : Number(a.name > b.name);
}

const amountFields = { name: binary(BUCKET_BYTES_MAX), keys: varint, bytes: signed };
export const snapshotSchema = struct({
  nowSeconds: varint,
  counts: list(struct(amountFields), 2 ** 31),
  slots: list(struct({ ...amountFields, end: varint }), 2 ** 31),
});
type Snapshot = Infer<typeof snapshotSchema>;
