import { usageFailure } from '../output/failure.ts';

type Use = 'token' | 'data';

const PATHS = new Set(['-', '/dev/stdin', '/dev/fd/0', '/proc/self/fd/0']);
let firstUse: Use | undefined;

/** Call it before reading a path. It throws if standard input would give both, because the token could be stored as a value. */
export function checkStdinUse(path: string, use: Use): void {
  if (!PATHS.has(path)) return;
  firstUse ??= use;
  if (firstUse !== use)
    throw usageFailure(
      'standard input cannot hold both the token and the data. Give --token-file <(COMMAND), or a file.',
    );
}
