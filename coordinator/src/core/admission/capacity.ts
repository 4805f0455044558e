import { assert } from '@circlet/shared/assert.ts';
import type { Tenant } from './tenant.ts';

/** The most that a tenant may hold and still use the reserve, as a part of the limit. */
const LITTLE = 1 / 16;
/**
 * The reserve beyond the limit. A caller that holds much can use only the first half, for its quiet buckets. So it cannot
 * shut out other callers by inventing bucket names.
 */
const RESERVE = 1 / 4;

interface CallerHolding {
  held: number;
  readonly buckets: Map<string, number>;
}

/**
 * Counts what each tenant holds of something scarce, such as places or bytes. Once the limit is reached, only those that
 * hold little get more, from a reserve. So a tenant that is alone can use the whole limit, and cannot starve another.
 */
export class Capacity {
  used = 0;
  readonly max: number;
  private readonly callers = new Map<string, CallerHolding>();

  constructor(max: number) {
    this.max = max;
  }

  /** `used` is what counts against the limit, if that is more or less than this capacity's own sum. */
  fits(tenant: Tenant, amount: number, used = this.used, max = this.max): boolean {
    // Otherwise a request that is larger than the limit could never be served.
    if (used === 0 || used + amount <= max) return true;
    if (this.ofCaller(tenant) + amount <= LITTLE * max) return used + amount <= (1 + RESERVE) * max;
    return this.of(tenant) + amount <= LITTLE * max && used + amount <= (1 + RESERVE / 2) * max;
  }

  of({ caller, bucket }: Tenant): number {
    return this.callers.get(caller)?.buckets.get(bucket) ?? 0;
  }

  ofCaller({ caller }: Tenant): number {
    return this.callers.get(caller)?.held ?? 0;
  }

  /** Orders tenants by what their callers hold, and then by what they hold themselves. */
  compare(a: Tenant, b: Tenant): number {
    return this.ofCaller(a) - this.ofCaller(b) || this.of(a) - this.of(b);
  }

  /** The caller that holds most, and its bucket that holds most. */
  get heaviest(): Tenant {
    let caller = '';
    let most: CallerHolding | undefined;
    for (const [name, holding] of this.callers)
      if (holding.held > (most?.held ?? 0)) [caller, most] = [name, holding];
    let bucket = '';
    let held = 0;
    for (const [name, amount] of most?.buckets ?? []) if (amount > held) [bucket, held] = [name, amount];
    return { caller, bucket };
  }

  /** A negative amount gives back. A tenant that holds nothing takes no memory. */
  add({ caller, bucket }: Tenant, amount: number): void {
    if (amount === 0) return;
    this.used += amount;
    let holding = this.callers.get(caller);
    if (holding === undefined) this.callers.set(caller, (holding = { held: 0, buckets: new Map() }));
    holding.held += amount;
    const held = (holding.buckets.get(bucket) ?? 0) + amount;
    assert(held >= 0, 'a tenant gives back only what it holds');
    if (holding.held === 0) this.callers.delete(caller);
    else if (held === 0) holding.buckets.delete(bucket);
    else holding.buckets.set(bucket, held);
  }

  clear(): void {
    this.used = 0;
    this.callers.clear();
  }
}

/** The bytes of a capacity that one request holds. */
export class CapacityShare {
  bytes = 0;
  private readonly capacity: Capacity;
  private readonly tenant: Tenant;

  constructor(capacity: Capacity, tenant: Tenant) {
    this.capacity = capacity;
    this.tenant = tenant;
  }

  /** Returns whether the capacity has room for more. It always has if no other request holds any of it. */
  hasRoom(bytes: number): boolean {
    return this.capacity.used === this.bytes || this.capacity.fits(this.tenant, bytes);
  }

  add(bytes: number): void {
    this.bytes += bytes;
    this.capacity.add(this.tenant, bytes);
  }

  release(): void {
    this.add(-this.bytes);
  }
}
