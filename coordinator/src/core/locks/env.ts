import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { AtomicOutcome } from '../atomic/atomic-executor.ts';
import type { AtomicRequest } from '../atomic/contract.ts';
import type { Step } from '../step.ts';
import type { WatchBatch } from '../watch/contract.ts';
import type { TaskQueue } from '../watch/task-queue.ts';
import type { LockAction, LockRequest, LockResponse } from './contract.ts';

/** What a lock needs of the coordinator. */
export interface LockEnv {
  readonly step: Step;
  readonly tasks: TaskQueue;
  /** Runs an operation on an atomic key. `done` may be called at once. */
  run(request: AtomicRequest, done: (outcome: AtomicOutcome) => void): void;
  /** Watches a key, and returns the function that ends the watch. */
  follow(key: FullKey, atMs: number, onBatch: (batch: WatchBatch) => void): () => void;
  respond(id: number, response: LockResponse): void;
  /** Returns hex digits that no other call returns, in any process. */
  unique(): string;
}

/** A request that has no response yet. */
export interface Pending<Action extends LockAction = LockAction> extends LockRequest<Action> {
  /** By the monotonic clock. */
  readonly arrivedMs: number;
  /** How many operations on the lock's key had begun by then. */
  readonly begunBefore: number;
}

/** Returns the present time since 1970, by the clock of a request. */
export function timeOf({ atMs, arrivedMs }: Pending, nowMs: number): number {
  return atMs + Math.floor(nowMs - arrivedMs);
}
