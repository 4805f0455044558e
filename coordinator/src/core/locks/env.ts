import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { AtomicAction, AtomicResult, AtomicValue } from '../atomic/contract.ts';
import type { Scope } from '../atomic/scope.ts';
import type { Scheduler } from '../flow/scheduler.ts';
import type { Origin } from '../request/origin.ts';
import type { CoordinatorCycle } from '../cycle.ts';
import type { WatchBatch } from '../watch/contract.ts';
import type { LockAction, LockResponse } from './contract.ts';

/** An operation on a lock's key or on its queue. */
export interface KeyOperation extends Omit<Scope, 'deadlineMs'> {
  readonly key: FullKey;
  readonly action: AtomicAction;
}

export interface AtomicOutcome {
  readonly result: AtomicResult;
  /** Undefined after a failure, unless the key's lead has refused the write. */
  readonly after: KeyAfter | undefined;
}

/** What a key held after an operation. */
export interface KeyAfter {
  readonly value: AtomicValue | undefined;
  readonly revision: bigint;
  readonly receipts: Uint8Array;
}

/** What a lock needs of the coordinator. */
export interface LockEnv {
  readonly cycle: CoordinatorCycle;
  readonly scheduler: Scheduler;
  run(operation: KeyOperation, done: (outcome: AtomicOutcome) => void): void;
  /** Watches a key, and returns the function that ends the watch. */
  follow(key: FullKey, atMs: number, onBatch: (batch: WatchBatch) => void): () => void;
  /** A request has begun to wait for the lock, and needs the nodes no more for now. */
  onQueued(request: number): void;
  respond(origin: Origin, response: LockResponse): void;
  /** Returns hex digits that no other call returns, in any process. */
  unique(): string;
}

/** A request that has no response yet, or the lock's own release of a grant. */
export interface Pending<Action extends LockAction = LockAction> {
  readonly origin: Origin;
  readonly action: Action;
  /** In milliseconds since 1970. */
  readonly atMs: number;
  /** By the monotonic clock. */
  readonly arrivedMs: number;
  /** How many operations on the lock's key had begun by then. */
  readonly begunBefore: number;
}

/** Returns the present time since 1970, by the clock of a request. */
export function timeOf({ atMs, arrivedMs }: Pending, nowMs: number): number {
  return atMs + Math.floor(nowMs - arrivedMs);
}
