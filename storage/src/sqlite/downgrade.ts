import { SqliteStore } from './sqlite-store.ts';
import { FORMATS } from './store-format.ts';

/** Opening the store empties a journal, so only the runs of the key index are left to convert. */
export function downgrade(path: string, progress: (done: string) => void): number {
  const store = new SqliteStore({ path, cacheKiB: 64 * 1024 });
  try {
    store.finishNames((changes) => progress(`applied ${changes} changes to the key index`));
  } finally {
    store.close();
  }
  return FORMATS.plain;
}
