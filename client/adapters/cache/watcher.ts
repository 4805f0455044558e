import type { Bucket, Circlet, CircletError, KeyChange, WatchStatus } from '@circlet/client/index.ts';
import { keepingNewest } from '@circlet/client/siblings.ts';
import { isHashed, rangeOf } from '../names.ts';
import { warn } from '../warn.ts';
import { decode } from './encoding.ts';

type Listener = (event: 'update' | 'remove', key: string) => void;

const RETRY_MS = 1_000;
/** Not every write comes back as a change, so the record of own writes needs a limit. */
const OWN_WRITES_MAX = 256;

/** Reports the changes of the items below a prefix: the driver's own at once, and others as the cluster sends them. */
export class Watcher {
  /** Resolves when the watch has the present state, or has failed to get it. */
  readonly ready: Promise<void>;
  readonly #prefix: string;
  readonly #listener: Listener;
  readonly #stopping = new AbortController();
  /** A delete carries only the name, so this holds the key of each live hashed name. */
  readonly #longKeys = new Map<string, string>();
  readonly #ownWrites = new Map<string, string | undefined>();
  #hasBegun = false;

  constructor(client: Circlet, bucket: string, prefix: string, listener: Listener) {
    this.#prefix = prefix;
    this.#listener = listener;
    const bytes = client.bucket(bucket, {
      format: 'bytes',
      merge: keepingNewest((values: Uint8Array[]) => values.at(-1)),
    });
    this.ready = new Promise((resolve) => void this.#follow(bytes, resolve));
  }

  stop(): void {
    this.#stopping.abort();
  }

  /** Reports a write of this driver when it ends, and not again when the cluster sends it. */
  async reportOwn(key: string, value: string | undefined, write: Promise<unknown>): Promise<void> {
    if (this.#ownWrites.size === OWN_WRITES_MAX) this.#ownWrites.clear();
    this.#ownWrites.set(key, value);
    await write.catch((error: unknown) => {
      this.#ownWrites.delete(key);
      throw error;
    });
    this.#report(key, value);
  }

  async #follow(bytes: Bucket<Uint8Array>, onReady: () => void): Promise<void> {
    const { signal } = this.#stopping;
    // After a failed start, any item may have changed unseen, so the present state is reported too.
    const begin = (): void => {
      this.#hasBegun = true;
      onReady();
    };
    const onStatus = ({ synced, error }: WatchStatus): void => {
      if (synced || error) begin();
    };
    while (!signal.aborted) {
      try {
        for await (const change of bytes.watch({ ...rangeOf(this.#prefix), signal, onStatus }))
          await this.#apply(change).catch((error: unknown) =>
            warn(`circlet/unstorage failed to report a change: ${String(error)}`),
          );
        break;
      } catch (error) {
        if (!(error as CircletError).retryable) {
          warn(`circlet/unstorage watches only this process's changes: ${String(error)}`);
          break;
        }
        begin();
        await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
      }
    }
    begin();
  }

  async #apply({ type, key: name, value: content }: KeyChange<Uint8Array>): Promise<void> {
    const item = content && (await decode(name, content));
    const key = item?.key ?? (isHashed(name) ? this.#longKeys.get(name) : name);
    if (key === undefined) return;
    if (type === 'delete') this.#longKeys.delete(name);
    else if (key !== name) this.#longKeys.set(name, key);
    const isOwn = type !== 'error' && this.#ownWrites.has(key) && this.#ownWrites.get(key) === item?.value;
    this.#ownWrites.delete(key);
    if (this.#hasBegun && !isOwn) this.#report(key, type === 'error' ? '' : item?.value);
  }

  #report(key: string, value: string | undefined): void {
    if (key.startsWith(this.#prefix))
      this.#listener(value === undefined ? 'remove' : 'update', key.slice(this.#prefix.length));
  }
}
