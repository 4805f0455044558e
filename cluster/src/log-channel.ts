import { channel } from 'node:diagnostics_channel';

/** An entry of the level `error` in a pod's log. */
export interface LoggedError {
  readonly pod: string;
  readonly event: string;
  readonly fields?: unknown;
}

/** A pod in a process of its own announces its log file, because this process does not see what it writes. */
export type LogNotice = LoggedError | { readonly pod: string; readonly logFile: string };

/** Lets a test follow the logs of all clusters that its process starts (testing/logged-errors.ts). */
export const logChannel = channel('circlet:cluster-logs');

export function announce(notice: LogNotice): void {
  logChannel.publish(notice);
}

/** A process that has failed. One that was stopped or killed has not. */
export interface Crash {
  readonly pod: string;
  /** Such as `code 1` or `SIGSEGV`. */
  readonly cause: string;
  readonly logFile: string;
}

/** Lets a failed test name the crashes before it (testing/explain-crashes.ts). */
export const crashChannel = channel('circlet:cluster-crashes');
