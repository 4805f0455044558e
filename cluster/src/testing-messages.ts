import type { LoggedError } from './log-channel.ts';

// The lines that `circlet test-cluster` (testing-main.ts) reads and writes. They are public: docs/reference/testing.md.

export interface StartCommand {
  readonly kind: 'start';
  readonly replicaCount?: number | null | undefined;
  /** A path, or empty. */
  readonly reconcilers?: string | null | undefined;
  readonly corsOrigins?: readonly string[] | null | undefined;
  /** Without it, CIRCLET_ALLOWED_HOSTS applies. */
  readonly allowedHosts?: readonly string[] | null | undefined;
}

export type Command = StartCommand | { readonly kind: 'stopReplica' | 'startReplica'; readonly name: string };

export type Reply = { readonly result: unknown } | { readonly error: string };

/** A line of the child's output. */
export type Output = Reply | { readonly logged: LoggedError };
