import {
  DEMO_BUCKET,
  DEMO_CART,
  DEMO_COUNTERS,
  type DevCluster,
  type ReplicaState,
} from '@circlet/shared/api/dev.ts';
import type { Circlet, ReadResult, RequestOptions } from '@circlet/client/index.ts';
import { changeDev, readDev } from '../shell/dev-routes.ts';
import { newTraceparent, type Session } from '../shell/session.ts';

const POLL_MS = 150;
const WAIT_MS = 60_000;
/** Slow enough for the eye to follow the writes. */
export const WRITE_EVERY_MS = 70;
const TEXT = { contentType: 'text/plain' };

/** The things that the page does to the cluster. Reads and writes use the public API, like any application. */
export class Experiments {
  private readonly circlet: Circlet;
  private readonly signal: AbortSignal;
  private readonly isTraced: boolean;

  /** Everything stops when the session ends. */
  constructor({ circlet, ended, settings }: Session) {
    this.circlet = circlet;
    this.signal = ended;
    this.isTraced = settings.localTraces;
  }

  look(signal = this.signal): Promise<DevCluster> {
    return readDev(this.circlet, '/replicas', signal);
  }

  set(name: string, state: ReplicaState): Promise<void> {
    return changeDev(this.circlet, 'POST', `/replicas/${name}/${state}`, this.signal);
  }

  /** Runs all replicas but the `broken` ones, and waits until the coordinator has noticed. */
  async arrange(broken: Readonly<Record<string, ReplicaState>> = {}): Promise<void> {
    // The broken ones go first, so that the two sides of a partition never meet.
    for (const [name, state] of Object.entries(broken)) await this.set(name, state);
    for (const { name } of (await this.look()).replicas)
      if (!(name in broken)) await this.set(name, 'running');
    await this.until('the coordinator to notice', ({ replicas }) =>
      replicas.every(
        ({ state, isUsable, membership }) => membership === 'none' || isUsable === (state === 'running'),
      ),
    );
  }

  async addReplica(): Promise<void> {
    await changeDev(this.circlet, 'POST', '/extra-replica', this.signal);
    await this.until('the move to end', ({ isMoving }) => !isMoving);
  }

  async removeReplica(): Promise<void> {
    await changeDev(this.circlet, 'DELETE', '/extra-replica', this.signal);
    await this.until('the node to leave', ({ replicas, extraReplica }) =>
      replicas.every(({ name }) => name !== extraReplica),
    );
  }

  async increment(key: string): Promise<void> {
    const read = await this.read(key);
    await this.put(key, String(Math.max(0, ...textsOf(read).map((text) => Number(text) || 0)) + 1), read);
  }

  async writeCounters(): Promise<void> {
    for (const key of DEMO_COUNTERS) {
      await this.increment(key);
      await pause(WRITE_EVERY_MS);
    }
  }

  /** Two writers change the cart that both have read. With `partitioned`, each reaches other replicas. */
  async writeConflict(partitioned: boolean): Promise<void> {
    await this.put(DEMO_CART, 'tea', await this.read(DEMO_CART), partitioned ? 'all' : undefined);
    const read = await this.read(DEMO_CART);
    if (!partitioned) {
      await this.put(DEMO_CART, 'tea, milk', read);
      return await this.put(DEMO_CART, 'tea, eggs', read);
    }
    const { preferenceList } = await this.circlet.raw.locate(DEMO_BUCKET, DEMO_CART, { signal: this.signal });
    const [alone = '', ...others] = preferenceList.map(({ node }) => node);
    await this.arrange({ [alone]: 'cut-off' });
    await this.put(DEMO_CART, 'tea, milk', read);
    await this.arrange(Object.fromEntries(others.map((name) => [name, 'cut-off'])));
    await this.put(DEMO_CART, 'tea, eggs', read, 1);
  }

  /** Returns the siblings that all owners have between them. The read also repairs the stale owners. */
  async readCart(): Promise<readonly string[]> {
    return textsOf(await this.read(DEMO_CART, 'all'));
  }

  /** Replaces the cart's siblings with the union of their items, and returns it. */
  async mergeCart(): Promise<string> {
    const read = await this.read(DEMO_CART);
    if (textsOf(read).length === 0) throw new Error('There is no cart to merge. Write one first.');
    const merged = [...new Set(textsOf(read).flatMap((text) => text.split(', ')))].toSorted().join(', ');
    await this.put(DEMO_CART, merged, read);
    return merged;
  }

  async deleteKeys(): Promise<void> {
    for (const key of [...DEMO_COUNTERS, DEMO_CART])
      await this.circlet.raw.delete(DEMO_BUCKET, key, this.asApplication());
  }

  async until(condition: string, isDone: (cluster: DevCluster) => boolean): Promise<void> {
    const deadline = performance.now() + WAIT_MS;
    while (!isDone(await this.look())) {
      if (performance.now() > deadline) throw new Error(`Waited a minute for ${condition}.`);
      await pause(POLL_MS);
    }
  }

  private read(key: string, r?: 'all'): Promise<ReadResult> {
    return this.circlet.raw.get(DEMO_BUCKET, key, { r, ...this.asApplication() });
  }

  private async put(key: string, value: string, { context }: ReadResult, w?: 1 | 'all'): Promise<void> {
    await this.circlet.raw.put(DEMO_BUCKET, key, value, { ...TEXT, context, w, ...this.asApplication() });
  }

  /** The list of traces leaves out the console's own requests, but must show these. */
  private asApplication(): RequestOptions {
    return { signal: this.signal, traceparent: this.isTraced ? newTraceparent() : undefined };
  }
}

function textsOf({ siblings }: ReadResult): readonly string[] {
  return siblings.filter(({ deleted }) => !deleted).map(({ value }) => new TextDecoder().decode(value));
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => {
    setTimeout(resolve, ms);
  });
}
