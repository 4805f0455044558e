import type { Now } from './machine.ts';
import type { Channel } from '../protocol/subjects.ts';

/** What a host needs from the outside. Real ones are in `adapters/`; the simulator brings its own. */
export interface Clock {
  now(): Now;
}

export interface Scheduler {
  /** Runs soon, after everything that has already arrived. */
  defer(run: () => void): void;
  /** Runs once after `ms`; replaces the alarm set before. */
  alarm(ms: number, run: () => void): void;
}

/**
 * `refused`: the bus has just refused the pod's credentials, or one of its subjects. `stalled`: the pod's server is silent.
 * `recovering`: a stall or a disconnection has just ended, and the other pods may not have been heard again yet.
 */
export type BusFault = 'refused' | 'stalled' | 'recovering';

/** A bus that carries frames at most once, in order for each pair, or not at all. */
export interface Transport {
  /** Largest frame that the bus takes, bytes. */
  readonly payloadBytesMax: number;
  /** For error messages and health; machines go by `connected` alone. */
  readonly fault?: BusFault | undefined;
  listen(listener: TransportListener): void;
  /** `token` comes back through `undelivered` if the bus knows that nobody listens. */
  send(subject: string, frame: Uint8Array, token: number): void;
}

export interface TransportListener {
  /** `conversation`: where it was heard, on a bus that lets each role publish in its own alone. */
  frame(bytes: Uint8Array, conversation?: Channel): void;
  /** The bus found no subscriber for the frame sent with this token: skip that pod now; it is not proof of death. */
  undelivered(token: number): void;
  /** Whether the connection to the bus stands. What is sent while it does not is lost without a word. */
  connected(up: boolean): void;
  /** The pod has left a stalled server for another, and was never down. Frames to and from it were lost meanwhile. */
  rerouted?(): void;
}

/** The store's transaction around one turn. */
export interface Transaction {
  begin(): void;
  /** Durable when it returns, and with it what so many events have written. Throws if it is not. */
  commit(events: number): void;
  rollback(): void;
}
