import type { Servers } from '../runner/load.ts';

/** A running key-value store under test, with its client. Keys are numbers; `client` picks a connection. */
export interface Target {
  readonly name: string;
  readonly servers: Servers;
  put(client: number, key: number, value: Buffer): Promise<void>;
  get(client: number, key: number): Promise<unknown>;
  /** Undefined if the store is measured with single operations only. */
  readonly batch?: {
    put(client: number, keys: readonly number[], value: Buffer): Promise<void>;
    get(client: number, keys: readonly number[]): Promise<unknown>;
  };
  /** Undefined if the store has no linearizable operations. */
  readonly atomic?: AtomicTarget | undefined;
}

/** Linearizable operations, on keys that `put` and `get` do not touch. */
export interface AtomicTarget {
  /** Writes on the condition that the key is as the last call left it, or absent at first. Throws otherwise. */
  compareAndSet(client: number, key: number, value: Buffer): Promise<void>;
  get(client: number, key: number): Promise<void>;
  /** Adds 1 to the one counter, and returns its new value. */
  increment(client: number): Promise<number>;
}
