import {
  ACCESS_BYTES_MAX,
  type Access,
  type AccessEntry,
  AccessError,
  parseAccess,
} from '@circlet/shared/api/access-file.ts';
import { ignoredLogEvent } from '@circlet/shared/config/ignored-settings.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { hash } from '../node/builtins.ts';
import { watchFiles } from '../node/watch-files.ts';

export { type Access, type AccessEntry, AccessError, parseAccess };

/**
 * Calls `adopt` with the file's content now and after each change. Throws {@link AccessError} if the first
 * read fails.
 */
export function watchAccess(
  path: string,
  log: (event: LogEvent) => void,
  adopt: (access: Access, fileSha256: string) => void,
): { close(): void } {
  let current: Access['tokens'] = new Map();
  let fields: Record<string, string | number> = {};
  try {
    return watchFiles([path], {
      bytesMax: ACCESS_BYTES_MAX,
      adopt: ([text = '']) => {
        const access = parseAccess(text, (why) => log(ignoredLogEvent({ setting: path, why })));
        adopt(access, hash('sha256', text, 'hex'));
        fields = changedNames(current, access.tokens);
        current = access.tokens;
      },
      adopted: () => log({ level: 'info', event: 'access_changed', fields }),
      // The previous rights stay: a typing mistake must not lock out every client.
      refused: (reason) => log({ level: 'alarm', event: 'access_file_unusable', fields: { reason } }),
    });
  } catch (error) {
    throw new AccessError(`${path}: ${messageOf(error)}`);
  }
}

/** Collectors cut or drop a very long line. */
const LOGGED_NAMES_MAX = 100;

/** A token counts as changed if its name has another hash, a successor, other rights or other limits. */
function changedNames(earlier: Access['tokens'], later: Access['tokens']): Record<string, string | number> {
  const before = Map.groupBy(earlier, ([, { name }]) => name);
  const after = Map.groupBy(later, ([, { name }]) => name);
  const names = {
    added: [...after.keys()].filter((name) => !before.has(name)),
    removed: [...before.keys()].filter((name) => !after.has(name)),
    changed: [...after.keys()].filter(
      (name) => before.has(name) && JSON.stringify(before.get(name)) !== JSON.stringify(after.get(name)),
    ),
  };
  const fields: Record<string, string | number> = {};
  for (const [field, list] of Object.entries(names)) {
    if (list.length > 0) fields[field] = list.slice(0, LOGGED_NAMES_MAX).join();
    if (list.length > LOGGED_NAMES_MAX) fields[`${field}Count`] = list.length;
  }
  return fields;
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
