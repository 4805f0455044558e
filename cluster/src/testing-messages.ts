import type { LoggedError } from './log-channel.ts';

/** What `startCluster` (testing.ts) sends to its child process (testing-main.ts). */
export type Command =
  | {
      readonly kind: 'start';
      readonly replicaCount: number;
      /** An absolute path, or empty. */
      readonly reconcilers: string;
      readonly corsOrigins: readonly string[];
      /** If undefined, CIRCLET_ALLOWED_HOSTS applies. */
      readonly allowedHosts: readonly string[] | undefined;
    }
  | { readonly kind: 'stopReplica' | 'startReplica'; readonly name: string };

export type Reply = { readonly result?: unknown } | { readonly error: string };

/** A line of the child's output. */
export type Output = Reply | { readonly logged: LoggedError };
