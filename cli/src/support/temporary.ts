import { rmSync } from 'node:fs';

/** Removes a file or folder that the caller has just created, on disposal or when the process ends before that. */
export function removedAtEnd(path: string): Disposable {
  const remove = (): void => {
    process.off('exit', remove).off('SIGHUP', hangUp);
    rmSync(path, { recursive: true, force: true });
  };
  // SIGINT and SIGTERM end in process.exit. A closed terminal would end the process without an exit event.
  const hangUp = (): void => {
    remove();
    process.kill(process.pid, 'SIGHUP');
  };
  process.on('exit', remove).on('SIGHUP', hangUp);
  return { [Symbol.dispose]: remove };
}
