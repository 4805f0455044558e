import type { Message, MessageOf } from '../protocol/message.ts';

/**
 * Looks on while a host works, to tell traces of it. Nothing that a pod does depends on one, and a host without one takes not even
 * the time.
 */
export interface HostObserver<Event, Effect> {
  /** Whether the turn that begins is worth measuring. */
  readonly isInterested: boolean;
  /** What a message belongs to that waits for its turn. */
  traced(message: Message, by: MessageOf<'traced'>): void;
  /** What is to travel before a message, if anything. */
  before(message: Message): MessageOf<'traced'> | undefined;
  /** A turn is durable, and none of its effects has been performed yet. */
  turned(turn: TurnSeen<Event, Effect>): void;
}

/** Times are in the monotonic clock of the process, milliseconds. */
export interface TurnSeen<Event, Effect> {
  readonly events: readonly Event[];
  readonly effects: readonly Effect[];
  readonly beganMs: number;
  readonly handledMs: number;
  readonly committedMs: number;
}
