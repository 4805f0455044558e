import type { Message, MessageOf } from '../protocol/message.ts';

/**
 * Observes a host in order to record traces. No behaviour depends on an observer, and a host without one
 * skips the extra clock reads.
 */
export interface HostObserver<Event, Effect> {
  /** Whether the commit group about to start should be measured. */
  readonly isInterested: boolean;
  /** Reports the trace context of a message that has been queued. */
  onTraced(message: Message, trace: MessageOf<'traced'>): void;
  /** Returns the trace context to send ahead of a message, if any. */
  traceFor(message: Message): MessageOf<'traced'> | undefined;
  /** Reports a commit group that is durable, before any of its effects is performed. */
  onCommit(group: CommitGroup<Event, Effect>): void;
}

/** A committed group of events. Times are milliseconds on the process's monotonic clock. */
export interface CommitGroup<Event, Effect> {
  readonly events: readonly Event[];
  readonly effects: readonly Effect[];
  readonly beganMs: number;
  readonly handledMs: number;
  readonly committedMs: number;
}
