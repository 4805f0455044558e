import type { Command, Refusal } from './model.ts';

/** Everything that the clients of one atomic key have sent and received. */
export interface History {
  readonly operations: readonly Operation[];
  /**
   * The versions that any disk has stored, including those that lost to another ballot. They only narrow the
   * search for what the writes of unknown outcome did.
   */
  readonly versions: readonly Version[];
  /** The reap rounds and watchers' reads, each of which may expire the values whose TTL had ended by its `wallMs`. */
  readonly rounds: readonly Moment[];
}

export interface Moment {
  /** A position in the true order of all events. */
  readonly tick: number;
  /** The time by which expiry is judged. It comes from a skewed clock. */
  readonly wallMs: number;
}

/** Numbers the events of a run in their true order. */
export class Ticks {
  private last = 0;

  next(): number {
    return ++this.last;
  }

  /** Records that an attempt is sent now. Returns the function that records its answer. */
  attempt<A>(attempts: Attempt<A>[], wallMs: number): (answer: A) => void {
    const attempt: Attempt<A> = { tick: this.next(), wallMs, response: undefined };
    attempts.push(attempt);
    return (answer) => {
      attempt.response = { tick: this.next(), answer };
    };
  }
}

/** A get, or a write with all its retries. */
export interface Operation {
  readonly name: string;
  /** Undefined for a get. */
  readonly command: Command | undefined;
  readonly attempts: Attempt[];
}

export interface Attempt<A = Answer> extends Moment {
  /** Undefined while no response has arrived. */
  response: { readonly tick: number; readonly answer: A } | undefined;
}

export type Answer =
  | Found
  | { readonly kind: 'absent' }
  | Written
  | Refused
  /** The attempt has no effect, now or later. */
  | { readonly kind: 'none' }
  | { readonly kind: 'unknown' };

export interface Found {
  readonly kind: 'found';
  readonly revision: bigint;
  readonly etag: string;
  readonly content: string;
  readonly expiresAtMs?: number | undefined;
}

export interface Refused {
  readonly kind: 'refused';
  readonly code: Refusal;
  /** The value's ETag, if a failed condition reports it. */
  readonly etag?: string | undefined;
  /** Whether it is the result of the whole operation, and not only of this attempt. */
  readonly isFinal?: boolean;
}

export interface Written {
  readonly kind: 'written';
  readonly revision: bigint;
  readonly etag: string | undefined;
  /** A transaction does not report it. */
  readonly existed?: boolean;
  readonly counter?: number | undefined;
  /** The expiry that the write left is checked only if this is false, because a repeat reports the present one. */
  readonly isRepeat?: boolean;
  readonly expiresAtMs?: number | undefined;
}

export type Version = { readonly revision: bigint } & (
  | {
      readonly etag: string | undefined;
      readonly content: string | undefined;
      readonly expiresAtMs?: number | undefined;
    }
  /** A version that a torn commit wrote and overwrote, so that the checks never saw it. */
  | { readonly isUnseen: true }
);

/** Returns the history as the clients knew it at `tick`. */
export function historyUntil(history: History, tick: number): History {
  const operations = history.operations.map((operation) => ({
    ...operation,
    attempts: attemptsUntil(operation.attempts, tick),
  }));
  return { ...history, operations };
}

export function attemptsUntil<A>(attempts: readonly Attempt<A>[], tick: number): Attempt<A>[] {
  return attempts
    .filter((attempt) => attempt.tick < tick)
    .map((attempt) => ((attempt.response?.tick ?? 0) < tick ? attempt : { ...attempt, response: undefined }));
}

export function describeAnswer(answer: Answer): string {
  if (answer.kind === 'refused') return answer.code;
  if (answer.kind === 'found') return `found ${answer.content} at ${describeRevision(answer.revision)}`;
  if (answer.kind !== 'written') return answer.kind;
  const counter = answer.counter === undefined ? '' : `, counter ${answer.counter}`;
  return `written at ${describeRevision(answer.revision)}${answer.existed === false ? ', was absent' : ''}${counter}`;
}

/** The first revision of an epoch is the epoch times this. */
export const REVISIONS_PER_EPOCH = 2n ** 40n;

export function describeRevision(revision: bigint): string {
  return `revision ${revision / REVISIONS_PER_EPOCH}:${revision % REVISIONS_PER_EPOCH}`;
}
