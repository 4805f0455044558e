import { isDeepStrictEqual } from 'node:util';
import { fileText } from '@circlet/shared/io/bounded-text.ts';

/** Files are polled, because Kubernetes updates a mounted Secret by swapping a symlink, which a watch misses. */
const POLL_MS = 2_000;

export interface FileWatcher {
  /** The limit of each file, if it is not that of any file of settings. */
  readonly bytesMax?: number;
  /** Gets the text of each file, in order. If it throws, what it adopted before stays in force. */
  adopt(texts: readonly string[]): void;
  adopted(): void;
  /** Called once for each content that `adopt` refused, and once while a file cannot be read. */
  refused(reason: string): void;
}

/** Calls `adopt` now and after each change of the files. Throws if the first attempt fails. */
export function watchFiles(paths: readonly string[], watcher: FileWatcher): { close(): void } {
  const read = (): string[] => paths.map((path) => fileText(path, watcher.bytesMax));
  const first = read();
  watcher.adopt(first);
  /** The texts of the last poll, or why it could not read them. */
  let last: readonly string[] | string = first;
  const poll = (): void => {
    const before = last;
    try {
      const texts = read();
      if (isDeepStrictEqual(texts, before)) return;
      last = texts;
      watcher.adopt(texts);
      watcher.adopted();
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      if (last === before) last = reason;
      if (last !== before) watcher.refused(reason);
    }
  };
  const timer = setInterval(poll, POLL_MS).unref();
  return { close: () => clearInterval(timer) };
}
