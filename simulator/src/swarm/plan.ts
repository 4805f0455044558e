import type { RepairOptions } from '@circlet/storage/core/anti-entropy/anti-entropy.ts';
import type { CrashPoint } from '../world/pods/pod.ts';
import type { MessageKind } from '@circlet/shared/protocol/message.ts';

/**
 * A whole run as data: the cluster, the client operations and the faults, each with its time. `draw-plan.ts`
 * draws a plan from a seed and `run-plan.ts` runs it. No step depends on another, so a plan with steps
 * removed is still a valid plan, which is how `minimise.ts` shrinks a failing one.
 */
export interface Plan {
  readonly seed: number;
  readonly shape: Shape;
  readonly network: Network;
  /** Sorted by time. */
  readonly steps: readonly Step[];
  /** When the last fault ends, in virtual milliseconds. Clients continue a little longer. */
  readonly busyMs: number;
  /** If set, the plan is run a second time through the HTTP layer (`buckets/run.ts`). */
  readonly buckets?: BucketWorkload;
  /** If set, keys with one writer are run through short outages in another cluster (`variables/run.ts`). */
  readonly variables?: VariableWorkload;
  /** If set, clients contend for a lock in another cluster (`locks/run.ts`). */
  readonly locks?: LockWorkload;
  /** If set, nodes are absent and catch up in another cluster, which compares no trees (`absences/run.ts`). */
  readonly absences?: AbsenceWorkload;
}

export interface AbsenceWorkload {
  readonly faults: readonly FaultStep[];
  readonly busyMs: number;
  readonly writesPerSecond: number;
}

export interface LockWorkload {
  readonly faults: readonly FaultStep[];
  readonly busyMs: number;
  readonly clients: number;
  readonly holdMsMax: number;
  /** The share of acquisitions that give up within two seconds. */
  readonly giveUpChance: number;
}

export interface VariableWorkload {
  readonly faults: readonly FaultStep[];
  readonly busyMs: number;
  /** The longest pause of a writer between two calls. */
  readonly pauseMsMax: number;
}

export interface BucketWorkload {
  /** The default TTL of the bucket that has one. */
  readonly ttlSeconds: number;
  /**
   * Caps the clock skew. It is small in most runs, because only then must every write be accepted and every
   * value expire on time.
   */
  readonly wallSkewMsMax: number;
  /** Short freezes of the bus, in addition to the plan's faults. Clients write right after each. */
  readonly pauses: readonly { readonly atMs: number; readonly forMs: number }[];
}

export interface Shape {
  readonly storage: number;
  /** How many of the last storage nodes run without being founding members. */
  readonly spares: number;
  readonly coordinators: number;
  readonly zones: number;
  /** The replication factor N at founding. */
  readonly replicas: number;
  readonly vnodes: number;
  readonly keys: number;
  /** The number of atomic keys, which are in addition to `keys`. */
  readonly atomicKeys?: number;
  /** Whether transactions change the atomic keys, which then have the roles in `transactions/keys.ts`. */
  readonly hasTransactions?: boolean;
  /** The number of further atomic keys, which only orders write. */
  readonly shopKeys?: number;
  /** How long receipts are kept, if so briefly that deleted atomic keys are reaped within the run. */
  readonly receiptMs?: number;
  readonly clients: number;
  readonly watchers?: readonly WatchedKeys[];
  /** So small that watchers outrun the journal, and a scan takes many pages. */
  readonly journalKeysMax?: number;
  readonly scanKeysMax?: number;
  /** Small in seeds that test full hint holders. */
  readonly hintKeysMax: number;
  readonly hintBytesMax: number;
  readonly commitsJointly?: boolean;
  /**
   * Anti-entropy settings. Some runs have none, so that it cannot mask bugs in read repair and hinted
   * handoff.
   */
  readonly repair: RepairOptions | undefined;
  readonly siblingsMax: number;
  /** The most requests in flight in one coordinator. */
  readonly requestsMax: number;
  /** Rows above this size are read in two round trips. A low value makes ordinary rows take that path. */
  readonly smallBytesMax?: number;
  /** How long a sync takes, if the disks are slow enough for it to run in the background. */
  readonly syncMs?: number;
  /** The longest time that a request waits for its row to be read from the disk, while others pass it. */
  readonly coldReadMs?: number;
  /** With a volume, a node's work takes time, and a read that misses the cache takes `readMs`. */
  readonly volume?: { readonly iops: number; readonly readMs: number };
  readonly slowPart?: SlowPart;
  /** Whether the first key shares its leaf of the Merkle tree with thousands of rows. */
  readonly hasFullLeaf?: boolean;
  /** Whether the stores merge runs of names, as only larger ones would. */
  readonly mergesNames?: boolean;
  /** See `WorldOptions`. */
  readonly deletesPerScan?: number;
  /** How far a wall clock may be from the true time, in milliseconds. */
  readonly wallSkewMs: number;
  /** The largest drift of a pod's clocks: 0.0002 is 200 ppm. */
  readonly drift: number;
}

/** A node whose syncs, or whose frames in each direction, take `ms`. */
export interface SlowPart {
  readonly node: string;
  readonly kind: 'disk' | 'link';
  readonly ms: number;
}

/** Returns the largest error that a wall clock can reach during the plan, in milliseconds. */
export function clockErrorMs({ shape, steps }: Plan): number {
  const lastMs = steps.reduce((most, { atMs }) => Math.max(most, atMs), 0);
  return steps.reduce(
    (ms, step) => ms + (step.kind === 'fault' && step.fault === 'clockStep' ? Math.abs(step.ms) : 0),
    shape.wallSkewMs + shape.drift * lastMs,
  );
}

/** Returns whether the hint limits are too high to be reached. */
export function hasRoomForHints({ hintKeysMax, hintBytesMax }: Shape): boolean {
  return hintKeysMax >= 1_000 && hintBytesMax >= 1_000_000_000;
}

/** Network faults that apply to every frame throughout the run. Probabilities are in [0, 1]. */
export interface Network {
  /** The mean latency of a hop, in milliseconds. Each hop takes 0.5 to 1.5 times this. */
  readonly hopMs: number;
  readonly loss: number;
  readonly duplicate: number;
  /** The probability that a frame is delayed by up to `delayMs`, and so reordered. */
  readonly delay: number;
  readonly delayMs: number;
}

export type Step = ClientStep | AtomicStep | PlannedTransaction | WatchStep | FaultStep;

// ---- client operations ----

/** The kind of a client operation. */
export type Verb =
  | 'get'
  /** Sent with the context that the client holds for the key, if any. */
  | 'put'
  | 'delete'
  /** A read-modify-write that adds one element to a set. */
  | 'add'
  /** Lists the keys. */
  | 'list'
  /** Gives the key's values the step's TTL, or none if that is 0. */
  | 'touch'
  /** Sent without a context, so it becomes a sibling of the existing values. */
  | 'blindPut'
  | 'blindDelete';

export interface ClientStep {
  readonly kind: 'client';
  readonly atMs: number;
  /** Identifies the operation in stories; unique within the plan. */
  readonly id: number;
  readonly client: number;
  readonly key: number;
  /** The index of the coordinator. Each retry uses the next one. */
  readonly via: number;
  readonly verb: Verb;
  readonly quorum: {
    readonly r?: number;
    readonly w?: number;
    readonly pr?: number;
    readonly pw?: number;
    readonly sloppy: boolean;
    readonly timeoutMs: number;
  };
  /** Whether a get must be at least as new as the client's context. */
  readonly session: boolean;
  /** The most retries after a failure. If nonzero, the write has an Idempotency-Key. */
  readonly retries: number;
  /**
   * Whether the Idempotency-Key, if any, identifies the client as a writer and comes with a sequence number.
   */
  readonly isSequenced?: boolean;
  /** Repeats a successful write after this delay, as if its response had been lost. Needs `retries`. */
  readonly repeatMs: number | undefined;
  /** For a write that has a context: `If-Match` with a tag that no value has, or with `*`. */
  readonly condition: 'outdated' | 'exists' | undefined;
  readonly returnValue: boolean;
  /** The length of the value's padding. */
  readonly bytes: number;
  /** The value's TTL. */
  readonly ttlSeconds?: number;
  /** The put takes over the key's expiry. */
  readonly keepsTtl?: boolean;
  /** The coordinator writes as in an `lww` bucket. Reads still return all siblings, for the ledger to check. */
  readonly isLww?: boolean;
  /** Whether one bit of the context token is flipped, in which case it must be refused. */
  readonly tampered: boolean;
  /**
   * Steps with the same batch `id` form one batch, with one client, coordinator, time and quorum. They have
   * no conditions and are not retried, but `isKeyed` ones still have an Idempotency-Key.
   */
  readonly batch?: { readonly id: number; readonly isKeyed: boolean };
}

// ---- operations on atomic keys ----

export type AtomicVerb =
  | 'get'
  | 'put'
  | 'delete'
  /** A put if the key is absent, and one if it exists. */
  | 'create'
  | 'replace'
  /** A put and a delete on condition of the last ETag that the client saw. */
  | 'swap'
  | 'release'
  /** A get followed by a swap. */
  | 'update'
  /** Adds to a counter, or takes from it unless it would fall below zero. */
  | 'increment'
  | 'take'
  /** A patch that changes a field, a set and a bounded counter of a document. */
  | 'edit'
  /** Sets or removes the expiry. `renew` does so on condition of the last ETag that the client saw. */
  | 'touch'
  | 'renew'
  /** A put and an increment that keep the expiry. Most give their TTL to a key that has none. */
  | 'rewrite'
  | 'hit';

export interface AtomicStep {
  readonly kind: 'atomic';
  readonly atMs: number;
  /** Unique among the plan's atomic steps. */
  readonly id: number;
  /** The index of the client. */
  readonly writer: number;
  readonly atomicKey: number;
  /** The index of the coordinator. Each retry uses the next one. */
  readonly via: number;
  readonly verb: AtomicVerb;
  readonly timeoutMs: number;
  /** The most retries after a failure. If nonzero, a write has an Idempotency-Key. */
  readonly retries: number;
  /** Whether that key identifies the client as a writer and comes with a sequence number. */
  readonly isSequenced?: boolean;
  /** Sends a copy of the write through the next coordinator after this delay. Needs `retries`. */
  readonly repeatMs?: number;
  /** Circlet-Idempotency-TTL, if the write has an Idempotency-Key without a sequence number. */
  readonly retryForMs?: number;
  /** The part of that time which the client leaves for an attempt to arrive, and in which it therefore sends none. */
  readonly arrivalMs?: number;
  readonly ttlSeconds?: number;
}

// ---- transactions ----

/** After a `release`, another client takes the lock, and the first then writes with its old token. */
export type LockVerb = 'acquire' | 'renew' | 'release';

export type TransactionVerb =
  /** Reads all its keys at one moment. */
  | 'read'
  /** Moves an amount between two accounts, or from one to two. */
  | 'transfer'
  | 'spread'
  /** Reads an account, deletes it, and gives its balance to another. */
  | 'close'
  /** Puts or deletes two keys. */
  | 'write'
  | 'free'
  /** Puts a key, and creates another that must be absent. `rename` also deletes a third. */
  | 'claim'
  | 'rename'
  /** Reads two keys, and writes one if neither has changed. */
  | 'skew'
  /** Writes a key, and checks a token of the lock. */
  | 'fenced'
  /** Signs all its keys, which are those of the shop. */
  | 'order'
  | LockVerb;

export interface PlannedTransaction
  extends Pick<
    AtomicStep,
    'atMs' | 'id' | 'writer' | 'via' | 'timeoutMs' | 'retries' | 'repeatMs' | 'ttlSeconds'
  > {
  readonly kind: 'transaction';
  readonly verb: TransactionVerb;
  /** Three keys, of which the verb takes the first ones, or up to 64 of the shop. */
  readonly atomicKeys: readonly number[];
  /** An order is refused if the stock has had this many. */
  readonly limit?: number;
  /** After a success, the client reads the last key through the next coordinator. */
  readonly readsBack?: boolean;
  /** Retries of the read with which a verb such as `close` begins. Default: none. */
  readonly readRetries?: number;
}

// ---- watchers ----

export interface WatchedKeys {
  /** The name of a key, or with `isPrefix` the beginning of names. */
  readonly name: string;
  readonly isPrefix: boolean;
  readonly isAtomic: boolean;
}

/** Starts a watcher, or else makes it take a break. */
export interface WatchStep {
  readonly kind: 'watch';
  readonly atMs: number;
  /** An index into the shape's `watchers`. */
  readonly watcher: number;
  /** `leave` closes the stream and resumes through coordinator `via`. `stall` only stops pulling. */
  readonly verb: 'leave' | 'stall';
  readonly via: number;
  /** The break begins after this many more events, even within a batch. A cursor counts as one. */
  readonly afterEvents: number;
  readonly forMs: number;
}

// ---- faults ----

/**
 * A fault that ends after `forMs`, or at the plan's `busyMs` if that is earlier. Pods are named as in
 * `World`.
 */
export type FaultStep = { readonly kind: 'fault'; readonly atMs: number; readonly forMs: number } & Fault;

export type Fault =
  /** Kills the pod between two commit groups. */
  | { readonly fault: 'crash'; readonly pod: string }
  /** Kills the pod in the commit group that handles the next message of kind `on`. */
  | {
      readonly fault: 'crashInTurn';
      readonly pod: string;
      readonly on: MessageKind;
      readonly point: CrashPoint;
    }
  /** Sends SIGTERM: the pod handles the events that have arrived and closes its store. */
  | { readonly fault: 'stop'; readonly pod: string }
  | { readonly fault: 'freeze'; readonly pod: string }
  /** Delays every commit group by `turnMs`. */
  | { readonly fault: 'slow'; readonly pod: string; readonly turnMs: number }
  /** Drops frames from `left` to `right`, and back unless `oneWay`. Pods on neither side reach both. */
  | {
      readonly fault: 'partition';
      readonly left: readonly string[];
      readonly right: readonly string[];
      readonly oneWay: boolean;
    }
  /** Queues the frames on this link and delivers them all when the fault ends. */
  | { readonly fault: 'clog'; readonly from: string; readonly to: string }
  /** Breaks the pod's connection to the bus. */
  | { readonly fault: 'unplug'; readonly pod: string }
  | { readonly fault: 'busFreeze' }
  /** Kills the bus server with the frames in it. Pods reconnect when it is back. */
  | { readonly fault: 'busDeath' }
  /** Raises the rates of network faults; see {@link Network}. */
  | { readonly fault: 'storm'; readonly loss: number; readonly duplicate: number; readonly delay: number }
  /**
   * Drops or delays this share of the messages of atomic operations. Their fates are drawn from `seed` for each
   * link, and again every `everyMs`.
   */
  | { readonly fault: 'scramble'; readonly seed: number; readonly everyMs: number; readonly share: number }
  /**
   * Drops requests of coordinators. Without copies, each write stays on its lead. Without reads of a key at
   * its lead too, a watch is told of a write that it cannot see.
   */
  | { readonly fault: 'drop'; readonly what: 'copies' | 'copies and reads of leads' | 'reads' }
  /** Delivers this many old frames again, some of them hours old. */
  | { readonly fault: 'replay'; readonly frames: number }
  /** Without `room`, the node cannot write at all. */
  | { readonly fault: 'diskFull'; readonly pod: string; readonly room?: 'copies' | 'deletes' }
  /** Fails the next commit with EIO. `kept` says whether it reached the disk anyway. */
  | { readonly fault: 'writeError'; readonly pod: string; readonly kept: boolean }
  /**
   * Restarts the pod with a new disk, which is empty or restored from a backup `backupAgeMs` old. Refill
   * responses are dropped for `refillMs`.
   */
  | {
      readonly fault: 'wipe';
      readonly pod: string;
      readonly refillMs: number;
      readonly backupAgeMs?: number;
    }
  /** Restarts the pod with its disk as it was `ageMs` ago. */
  | { readonly fault: 'restore'; readonly pod: string; readonly ageMs: number }
  /** Corrupts a row or a hint of a running pod. */
  | {
      readonly fault: 'rot';
      readonly pod: string;
      readonly key: number;
      readonly of: 'rows' | 'hints';
      /** Whether `key` is the index of an atomic key. */
      readonly isAtomic?: boolean;
    }
  /** Stops the pod and flips a bit of one row in its database file. */
  | { readonly fault: 'flipRow'; readonly pod: string }
  /** Kills the pod and flips a bit near the end of its WAL, which truncates the WAL there. */
  | { readonly fault: 'flipLog'; readonly pod: string }
  /** Changes the topology as an operator would. `names` are pods, and empty for `cancel`. */
  | {
      readonly fault: 'change';
      readonly verb: 'join' | 'leave' | 'remove' | 'replace' | 'weight' | 'cancel';
      readonly names: readonly string[];
      readonly weight: number;
      /** The node that gets the request. */
      readonly pod: string;
    }
  /** Asks `pod` to change N, again and again until the change is chosen or the fault ends. */
  | { readonly fault: 'resize'; readonly replicas: number; readonly pod: string }
  /** Drains the pod. If it has not left when the fault ends, it is restarted, which cancels the drain. */
  | { readonly fault: 'drain'; readonly pod: string }
  /** Steps the pod's wall clock. */
  | { readonly fault: 'clockStep'; readonly pod: string; readonly ms: number };

export type FaultName = Fault['fault'];
