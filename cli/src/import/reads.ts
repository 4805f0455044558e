import { CircletError, type RawClient, type ReadResult } from '@circlet/client/index.ts';

interface Waiting {
  readonly key: string;
  readonly result: PromiseWithResolvers<ReadResult | CircletError>;
}

/** Reads keys of one bucket in batches: the reads that are asked for while a batch is under way form the next. */
export class Reads {
  readonly #client: RawClient;
  readonly #bucket: string;
  #waiting: Waiting[] = [];
  #running = 0;
  readonly #runningMax: number;

  /** `runningMax`: how many batches may be under way. */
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
    // A batch shows less of a key's siblings than a get does.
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
