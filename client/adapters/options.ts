import { TTL_SECONDS_MAX } from '@circlet/client/limits.ts';
import { CONNECT } from '@circlet/client/options.ts';
import { type Circlet, type CircletError, connect, type ConnectOptions } from '@circlet/client/index.ts';

/** A client, or the options from which to create one, and the bucket to use. */
export type StoreOptions = ({ readonly client: Circlet } | ConnectOptions) & {
  readonly bucket?: string | undefined;
};

/** Also takes a wrapper of a client that lacks transactions, which no store needs. */
export type WithWrapper<O> =
  | O
  | (Omit<Extract<O, { readonly client: Circlet }>, 'client'> & {
      readonly client: Pick<Circlet, 'atomic' | 'bucket' | 'close' | 'raw'>;
    });

/** Returns the options if a store can use them all. `own` names those that only this store has. */
export function checked<O extends StoreOptions>(
  store: string,
  options: O,
  own: readonly (keyof O & string)[] = [],
): O {
  const given: unknown = options;
  if (
    typeof given !== 'object' ||
    given === null ||
    given instanceof URL ||
    Array.isArray(given) ||
    typeof options.bucket === 'function'
  )
    throw new TypeError(
      `${store} takes an object of options: { url }, or { client } with a result of connect().`,
    );
  const names = ['client', 'bucket', ...own, ...('client' in given ? [] : CONNECT)];
  const [unknown] =
    Object.entries(given).find(
      ([name, value]) => !names.includes(name) && (value ?? undefined) !== undefined,
    ) ?? [];
  if (unknown === undefined) return options;
  const others = 'client' in given ? ' Options of the connection belong to the connect() of the client.' : '';
  throw new TypeError(`${store} has no option "${unknown}". It takes ${names.join(', ')}.${others}`);
}

export function clientOf({ bucket: _bucket, ...options }: StoreOptions): Circlet {
  // A store without a URL is a mistake, so it does not turn to the environment.
  if (!('client' in options)) return connect({ ...options, url: options.url });
  const { client } = options;
  if (typeof client?.bucket !== 'function') throw new TypeError('client must be a result of connect().');
  return client;
}

/** Unlike `instanceof`, this also works for a client from another copy of the package. */
export const codeOf = (error: unknown): string | undefined => (error as CircletError | undefined)?.code;

/** Rounds up, so that nothing expires early. A lifetime that has already ended must not become 0, which means for ever. */
export function ttlSecondsOf(ms: number): number {
  return Math.min(TTL_SECONDS_MAX, Math.max(1, Math.ceil(ms / 1000)));
}

/** How long a key outlives this lifetime, because its TTL is whole seconds. */
export const roundingMsOf = (ms: number): number => ttlSecondsOf(ms) * 1000 - ms;
