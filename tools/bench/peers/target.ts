import type { BenchCluster } from '../runner/cluster.ts';
import type { Servers } from '../runner/load.ts';

/** A running key-value store under test, with its client. Keys are numbers; `client` picks a connection. */
export interface Target {
  readonly name: string;
  readonly servers: Servers;
  /** Undefined unless the store is Circlet. */
  readonly cluster?: BenchCluster;
  /** Gives an empty store the keys 0 to `keys` - 1, with values of this size, in the fastest way that it has. */
  fill(keys: number, value: Buffer): Promise<void>;
  put(client: number, key: number, value: Buffer): Promise<void>;
  get(client: number, key: number): Promise<unknown>;
  /** A put that needs no context. Undefined if every put of the store is one. */
  readonly replace?: (client: number, key: number, value: Buffer) => Promise<void>;
  /** Drops the history that writes have left since the last call. */
  readonly compact?: () => Promise<void>;
  /** Undefined if the store is measured with single operations only. */
  readonly batch?: {
    put(client: number, keys: readonly number[], value: Buffer): Promise<void>;
    get(client: number, keys: readonly number[]): Promise<unknown>;
  };
  /** Undefined if the store has no linearizable operations. */
  readonly atomic?: AtomicTarget | undefined;
  /** Undefined if the store has no watches. */
  readonly watches?: WatchTarget | undefined;
  /** Whether it has no just-in-time compiler, and so needs only a short warm-up. */
  readonly isCompiledAhead?: true;
  /** The CPU time of its just-in-time compilers so far, if they take long to finish. */
  readonly compilerCpuUs?: () => number;
  /**
   * Kills a node and deletes its data. Returns a function that starts the replacement, calls `onTransfer` when
   * that begins to receive data, and resolves when the store reports it complete.
   */
  wipeNode(): Promise<(onTransfer: () => void) => Promise<void>>;
  /** Stops the storage processes, calls `change` with the data directory of each, and starts them again. */
  restart?(change: (dataDir: string) => void): Promise<void>;
  /** Clients that know all servers and fail over, by a name for their settings. */
  writers(): Readonly<Record<string, Writer>>;
  /** The processes to disrupt in turn. Each is chosen just before its fault, because roles move. */
  readonly victims: readonly { readonly kind: string; readonly choose: () => Promise<Victim> }[];
  /** Waits until every server is in use again after a fault. */
  untilHealthy(): Promise<void>;
}

export type Writer = (key: number, value: Buffer) => Promise<void>;

/** When the `impatient` client of a peer tries another server: as soon as Circlet's client does by default. */
export const IMPATIENT_MS = 500;

export interface Victim {
  readonly pid: number;
  /** A client that is connected to another process, if clients are connected to the victim too. */
  readonly otherClient?: number;
  kill(): Promise<void>;
  /** Starts the killed process on its data. */
  restart(): Promise<void>;
}

/** Linearizable operations, on keys that `put` and `get` do not touch. */
export interface AtomicTarget {
  /** Writes on the condition that the key is as the last call left it, or absent at first. Throws otherwise. */
  compareAndSet(client: number, key: number, value: Buffer): Promise<void>;
  get(client: number, key: number): Promise<void>;
  /** Adds 1 to the one counter, and returns its new value. */
  readonly increment?: (client: number) => Promise<number>;
  /** Undefined if the store has no transactions. */
  readonly transactions?: TransactionTarget | undefined;
}

/** Each call changes all its keys in one transaction. */
export interface TransactionTarget {
  /** As `AtomicTarget.compareAndSet`, and on the same keys. */
  compareAndSet(client: number, keys: readonly number[], value: Buffer): Promise<void>;
  put(client: number, names: readonly string[], value: Buffer): Promise<void>;
  increment(client: number, names: readonly string[]): Promise<void>;
}

/** Watches, and the lock that is built on them. */
export interface WatchTarget {
  /** Opens a stream of its own for a key of `put`. Resolves, once the store has set it up, to a function that ends it. */
  watch(client: number, key: number, onValue: (value: Uint8Array) => void): Promise<() => Promise<void>>;
  /** How often the store has read a key so far, if it reads in order to send events. */
  readonly reads?: () => Promise<number>;
  /** A client of the one lock. Each call waits for the lock, runs `work` with a token, and releases the lock. */
  contender(client: number): Promise<(work: (token: bigint) => void) => Promise<void>>;
}
