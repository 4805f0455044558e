import { TTL_SECONDS_MAX } from '@circlet/client/limits.ts';
import { type Bucket, type Circlet, connect, type ConnectOptions } from 'circlet/client';

/** A client, or the options from which to create one, and the bucket to use. */
export type StoreOptions = ({ readonly client: Circlet } | ConnectOptions) & {
  readonly bucket?: string | undefined;
};

export function clientOf({ bucket: _bucket, ...options }: StoreOptions): Circlet {
  if (!('client' in options)) return connect(options);
  const { client, ...others } = options;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined)
    throw new TypeError(`The option "${unknown}" is unknown, or belongs to the connect() of the client.`);
  if (typeof client?.bucket !== 'function') throw new TypeError('client must be a result of connect().');
  return client;
}

/** Of concurrent values, this handle reads the newest. A write survives a concurrent delete. */
export function newestTexts(options: StoreOptions, defaultBucket: string): Bucket<string> {
  return clientOf(options).bucket(options.bucket ?? defaultBucket, {
    format: 'text',
    merge: (values: string[]) => values.at(-1),
  });
}

/** Rounds up, so that nothing expires early. A lifetime that has already ended must not become 0, which means for ever. */
export function ttlSecondsOf(ms: number): number {
  return Math.min(TTL_SECONDS_MAX, Math.max(1, Math.ceil(ms / 1000)));
}
