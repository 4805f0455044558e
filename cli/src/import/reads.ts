import { CircletError, type RawClient, type ReadResult } from '@circlet/client/index.ts';

interface PendingRead {
  readonly key: string;
  readonly result: PromiseWithResolvers<ReadResult | CircletError>;
}

/** Reads keys of one bucket in batches. Reads that arrive while a batch is in flight form the next one. */
export class BatchReader {
  readonly #client: RawClient;
  readonly #bucket: string;
  #waiting: PendingRead[] = [];
  #running = 0;
  readonly #runningMax: number;

  /** `runningMax` limits the batches in flight. */
  constructor(client: RawClient, bucket: string, runningMax: number) {
    this.#client = client;
    this.#bucket = bucket;
    this.#runningMax = runningMax;
  }

  async get(key: string): Promise<ReadResult> {
    const result = Promise.withResolvers<ReadResult | CircletError>();
    if (this.#waiting.push({ key, result }) === 1) setImmediate(() => void this.#drain());
    const found = await result.promise;
    if (found instanceof CircletError) throw found;
    // A single get has room for more siblings than a batch has.
    return found.omitted > 0 ? await this.#client.get(this.#bucket, key) : found;
  }

  async #drain(): Promise<void> {
    if (this.#running === this.#runningMax) return;
    this.#running++;
    while (this.#waiting.length > 0) {
      const batch = this.#waiting;
      this.#waiting = [];
      try {
        const gets = batch.map(({ key }) => ({ op: 'get' as const, bucket: this.#bucket, key }));
        const results = await this.#client.batch(gets);
        results.forEach((found, i) => batch[i]?.result.resolve(found));
      } catch (error) {
        for (const { result } of batch) result.reject(error);
      }
    }
    this.#running--;
  }
}
