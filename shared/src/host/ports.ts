import type { Now } from './machine.ts';
import type { Message, ReplicaRequest } from '../protocol/message.ts';
import type { Channel } from '../protocol/subjects.ts';

/**
 * The interfaces through which a host reaches the outside. `io/` has the real ones; the simulator has
 * its own.
 */
export interface Clock {
  now(): Now;
}

export interface HostScheduler {
  /** Runs soon, after everything that has already arrived. */
  defer(run: () => void): void;
  /** Runs once after `ms`, replacing any earlier alarm. */
  alarm(ms: number, run: () => void): void;
}

/**
 * `refused`: the bus has just refused the credentials or a subject. `stalled`: the connected server is
 * silent. `recovering`: a stall or disconnection has just ended, and peers may not have been heard from yet.
 */
export type BusFault = 'refused' | 'stalled' | 'recovering';

/** The bus has servers that are up and do not reach the same nodes as this process's server. */
export interface BusSplit {
  /** How many such servers there are. */
  readonly servers: number;
  /** The members that answer only through those. */
  readonly stranded: readonly string[];
}

/** A bus that delivers frames at most once, and in order between each pair of processes. */
export interface Transport {
  /** The largest frame that the bus accepts, in bytes. */
  readonly payloadBytesMax: number;
  /** Used for error messages and health checks; machines rely on `connected` alone. */
  readonly fault?: BusFault | undefined;
  /** Used for error messages and status, like `fault`. */
  readonly split?: BusSplit | undefined;
  /** The zone of the server in use, if it has told one. */
  readonly serverZone?: string | undefined;
  /** That zone is not the process's, so every frame crosses zones. */
  readonly isServerFar?: boolean;
  /** Set if `send` is done with the frame when it returns, so that the sender may reuse the memory. */
  readonly copiesFrames?: boolean;
  listen(listener: TransportListener): void;
  /** `token` comes back through `undelivered` if the bus finds no subscriber. */
  send(subject: string, frame: Uint8Array, token: number): void;
}

export interface TransportListener {
  /** `channel` is where the frame arrived, on a bus that restricts each role to its own channels. */
  frame(bytes: Uint8Array, channel?: Channel): void;
  /**
   * The bus found no subscriber for the frame with this token. Skip that node for now; it is not proof of
   * failure.
   */
  undelivered(token: number): void;
  /** Reports whether the bus is connected. Frames sent while it is not are silently lost. */
  connected(up: boolean): void;
  /**
   * The process switched from a stalled, dead or isolated server to another without going down. Frames in both
   * directions were lost.
   */
  rerouted?(): void;
}

/** The store's transaction around one commit group. */
export interface StoreTransaction {
  begin(): void;
  /**
   * Makes the writes of `events` events durable before it returns, or throws. With `mayDefer`, it may instead
   * return the sync that will make them durable.
   */
  commit(events: number, mayDefer: boolean): PendingSync | void;
  rollback(): void;
}

/** Delays requests until their rows are in memory, so that the machine does not wait for the disk. */
export interface Prefetch {
  /** While this is false, the host queues requests itself. */
  readonly isActive: boolean;
  /** Calls `release` now or later. Returns false instead if too many requests wait. */
  admit(request: ReplicaRequest, release: () => void): boolean;
  releaseAll(): void;
}

/** The sync that a commit still needs. */
export interface PendingSync {
  /** Syncs in the background, and calls `done` later. `error` is undefined if the commit is durable. */
  start(done: (error: unknown) => void): void;
  /** Makes the commit durable now, or throws. */
  finish(): void;
  /**
   * Returns whether a message may be handled and responded to before the sync ends, ahead of the queued
   * events. The host asks once about each message, in order of arrival.
   */
  mayOvertake(message: Message): boolean;
}
