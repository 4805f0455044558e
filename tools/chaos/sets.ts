import { CircletError, type RawClient, type RawGetOptions } from '@circlet/client/index.ts';
import { clientAt } from '@circlet/cluster/testing/client.ts';
import { until } from '@circlet/cluster/testing/until.ts';
import { TOKEN } from './pods.ts';

const KEYS = 200;
const WORKERS = 8;
const ALL_OWNERS = { r: 3, pr: 3 };

interface SetRead {
  readonly elements: ReadonlySet<string>;
  /** The siblings, each identified by the element that its write added. */
  readonly siblings: readonly string[];
  readonly context: string | undefined;
}

/**
 * The chaos workload and its checker. Each key holds a set. A worker reads all siblings, adds a unique
 * element, and writes the union back with the context of the read. Other keys are written once and deleted.
 * The checks are:
 *
 * - An acknowledged element stays in its set, whatever was concurrent. A missing element is a lost write.
 * - A worker that reads with the context of its last write sees the elements that it added.
 * - No write is a sibling of itself or of a write that it replaced.
 * - Deleted keys stay deleted.
 */
export class SetWorkload {
  readonly violations: string[] = [];
  private readonly urls: readonly string[];
  /** For each attempted element, the siblings that its write replaces. */
  private readonly attempted = new Map<string, readonly string[]>();
  private readonly deleted: string[] = [];
  private readonly acknowledged = new Map<string, string[]>();
  private readonly workers: readonly Promise<void>[];
  private isOver = false;

  constructor(urls: readonly string[], random: () => number) {
    this.urls = urls;
    this.workers = Array.from({ length: WORKERS }, (_, i) => this.work(`${i}`, random));
  }

  get succeeded(): number {
    return [...this.acknowledged.values()].reduce((sum, elements) => sum + elements.length, 0);
  }

  async stop(): Promise<void> {
    this.isOver = true;
    await Promise.all(this.workers);
  }

  /**
   * Runs the final checks, after the last fault. All hints must be delivered, and each key's owners must
   * converge (read repair by these reads is allowed) and hold every acknowledged element.
   */
  async check(withinMs: number): Promise<void> {
    try {
      await until('no hint is left', () => this.areHintsDelivered(), withinMs);
      for (const key of [...this.acknowledged.keys(), ...this.deleted])
        await until(`the owners of ${key} are equal`, () => this.areOwnersEqual(key), withinMs);
    } catch (error) {
      this.violations.push(String(error));
    }
    for (const key of this.deleted) {
      const seen = await this.read(this.client(0), key, ALL_OWNERS);
      if (seen?.elements.size !== 0) this.violations.push(`${key} was deleted, but does not read as deleted`);
    }
    for (const [key, elements] of this.acknowledged) {
      const seen = await this.read(this.client(0), key, ALL_OWNERS);
      if (seen === undefined) {
        this.violations.push(`${key} cannot be read from all of its owners`);
        continue;
      }
      const lost = elements.filter((element) => !seen.elements.has(element));
      if (lost.length > 0) this.violations.push(`${key} has lost ${lost.join(', ')}`);
      const invented = [...seen.elements].filter((element) => !this.attempted.has(element));
      if (invented.length > 0)
        this.violations.push(`${key} has ${invented.join(', ')}, which no worker added`);
    }
  }

  /** Returns a client for the nth request, rotating through the coordinators. */
  private client(n: number): RawClient {
    return clientAt(this.urls[n % this.urls.length], TOKEN);
  }

  private async areHintsDelivered(): Promise<boolean> {
    const nodes = await this.attempt('the nodes', this.client(0).nodes());
    return nodes?.every(({ status, hints }) => status === 'alive' && hints.held === 0) ?? false;
  }

  private async areOwnersEqual(key: string): Promise<boolean> {
    const read = await this.attempt(key, this.client(0).get('sets', key, { ...ALL_OWNERS, explain: true }));
    const calls = read?.explanation?.operations.flatMap((operation) => operation.calls) ?? [];
    const digests = calls.flatMap(({ digest }) => digest ?? []);
    return digests.length >= 3 && new Set(digests).size === 1;
  }

  private async writeAndDelete(client: RawClient, key: string): Promise<void> {
    const context = await this.write(client, key, [key]);
    if (context === undefined) return;
    if ((await this.attempt(key, client.delete('sets', key, { context }))) !== undefined)
      this.deleted.push(key);
  }

  private async work(name: string, random: () => number): Promise<void> {
    const own = new Map<string, { readonly elements: string[]; context: string }>();
    for (let n = 0; !this.isOver; n++) {
      if (n % 51 === 0) await this.writeAndDelete(this.client(n), `d${name}.${n}`);
      const key = `k${Math.floor(random() * KEYS)}`;
      const ownWrites = own.get(key);
      const seen = await this.read(this.client(n), key, { context: ownWrites?.context });
      if (seen === undefined) continue;
      const missed = ownWrites?.elements.filter((element) => !seen.elements.has(element)) ?? [];
      if (missed.length > 0)
        this.violations.push(`worker ${name} does not see its own ${missed.join(', ')} in ${key}`);
      const element = `${name}.${n}`;
      this.attempted.set(element, seen.siblings);
      const context = await this.write(this.client(n), key, [...seen.elements, element], seen.context);
      if (context === undefined) continue;
      this.acknowledged.set(key, [...(this.acknowledged.get(key) ?? []), element]);
      own.set(key, { elements: [...(ownWrites?.elements ?? []), element], context });
    }
  }

  /** Reads a set and checks its siblings. Returns undefined if the read fails. */
  private async read(client: RawClient, key: string, options: RawGetOptions): Promise<SetRead | undefined> {
    const read = await this.attempt(key, client.get('sets', key, options));
    if (read === undefined) return undefined;
    // A tombstone beside a value counts as a sibling, with an element that no worker has added.
    const sets = read.siblings.map(({ value }) => Buffer.from(value).toString());
    const siblings = sets.map((set) => set.slice(set.lastIndexOf(' ') + 1));
    const replaced = siblings.flatMap((sibling) => this.attempted.get(sibling) ?? []);
    if (siblings.some((sibling, i) => replaced.includes(sibling) || siblings.indexOf(sibling) < i))
      this.violations.push(`${key} has false siblings: ${siblings.join(', ')}`);
    return { elements: new Set(sets.flatMap((set) => set.split(' '))), siblings, context: read.context };
  }

  /** Returns the write's context if it was acknowledged. */
  private async write(
    client: RawClient,
    key: string,
    set: readonly string[],
    context?: string,
  ): Promise<string | undefined> {
    return (await this.attempt(key, client.put('sets', key, set.join(' '), { context })))?.context;
  }

  /** Returns undefined if the call fails, which is allowed under faults. Only a 500 is a violation. */
  private async attempt<T>(subject: string, call: Promise<T>): Promise<T | undefined> {
    try {
      return await call;
    } catch (error) {
      if (!(error instanceof CircletError)) throw error;
      if (error.status === 500) this.violations.push(`a request for ${subject} returned 500`);
      return undefined;
    }
  }
}
