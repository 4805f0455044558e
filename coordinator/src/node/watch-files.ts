import { readFileSync } from 'node:fs';

/** Files are polled, because Kubernetes updates a mounted Secret by swapping a symlink, which a watch misses. */
const POLL_MS = 2_000;

export interface FileWatcher {
  /** Gets the text of each file, in order. If it throws, what it adopted before stays in force. */
  adopt(texts: readonly string[]): void;
  adopted(): void;
  /** Called once for each content that `adopt` refused, and once while a file cannot be read. */
  refused(reason: string): void;
}

/** Calls `adopt` now and after each change of the files. Throws if the first attempt fails. */
export function watchFiles(paths: readonly string[], watcher: FileWatcher): { close(): void } {
  const read = (): string[] => paths.map((path) => readFileSync(path, 'utf8'));
  const first = read();
  watcher.adopt(first);
  let last = JSON.stringify(first);
  const poll = (): void => {
    const before = last;
    try {
      const texts = read();
      last = JSON.stringify(texts);
      if (last === before) return;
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
