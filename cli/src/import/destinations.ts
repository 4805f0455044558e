import type { RawClient } from '@circlet/client/index.ts';
import { AtomicSender } from './atomic-sender.ts';
import type { ImportRecord } from './read/record.ts';
import { type Item, type Send, Sender, type SenderOptions, type SendResult } from './sender.ts';
import { TargetBucket } from './target.ts';

export interface Destination {
  readonly bucket: string;
  readonly target: TargetBucket;
  readonly atomic: AtomicSender;
  readonly send: Send;
}

/** `bucket` takes the records that name none. */
type Options = Omit<SenderOptions, 'target'> & { readonly atomicClient: RawClient };

/** The buckets that an import writes to, each with its own senders. */
export class Destinations {
  readonly #client: RawClient;
  readonly #options: Options;
  readonly #byBucket = new Map<string, Destination>();

  constructor(client: RawClient, options: Options) {
    this.#client = client;
    this.#options = options;
  }

  get all(): readonly Destination[] {
    return [...this.#byBucket.values()];
  }

  of({ bucket = this.#options.bucket }: ImportRecord): Destination {
    let destination = this.#byBucket.get(bucket);
    if (destination === undefined) {
      const target = new TargetBucket(this.#client, bucket);
      const options = { ...this.#options, bucket, target };
      const atomic = new AtomicSender(options.atomicClient, options);
      destination = { bucket, target, atomic, send: atomic.beside(new Sender(this.#client, options).send) };
      this.#byBucket.set(bucket, destination);
    }
    return destination;
  }

  /** The buckets of one unit go one after the other, to stay within --concurrency. */
  readonly send: Send = async (items) => {
    const results = new Map<Item, SendResult | undefined>();
    for (const [{ send }, some] of Map.groupBy(items, ({ record }) => this.of(record))) {
      const sent = await send(some);
      for (const [i, item] of some.entries()) results.set(item, sent[i]);
    }
    return items.map((item) => results.get(item) as SendResult);
  };
}
