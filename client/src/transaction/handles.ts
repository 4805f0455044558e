import type { AtomicBucketOptions } from '../atomic/types.ts';
import { Codec } from '../codec.ts';
import { invalidParameter } from '../errors.ts';
import { keyPath } from '../names.ts';
import type { AnyAtomicBucket } from './types.ts';

export interface Named {
  readonly bucket: string;
  readonly key: string;
  /** Identifies the key in maps. */
  readonly path: string;
}

/** A key, with the settings of the handle through which a step names it. */
export interface Target extends Named {
  readonly codec: Codec<unknown>;
  readonly options: AtomicBucketOptions<unknown>;
}

/** The handles that one client has made. Another client's may belong to another cluster. */
export class Handles {
  readonly #options = new WeakMap<AnyAtomicBucket, AtomicBucketOptions<unknown>>();

  add<H extends AnyAtomicBucket>(handle: H, options: AtomicBucketOptions<unknown>): H {
    this.#options.set(handle, options);
    return handle;
  }

  target(handle: AnyAtomicBucket, key: string): Target {
    const options = this.#options.get(handle);
    if (options === undefined)
      throw invalidParameter(
        'Transactions and snapshots cover only atomic keys. Name each bucket by a handle from atomic() of the same client.',
      );
    const codec = new Codec(options.format, options.schema);
    return { bucket: handle.name, key, path: keyPath(handle.name, key), codec, options };
  }
}
