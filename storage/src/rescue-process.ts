import '@circlet/shared/bin/no-fast-calls.mjs';
import { writeSync } from 'node:fs';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { fileErrorText } from '@circlet/shared/io/file-errors.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { engineFor } from './engines/data-directory.ts';
import { rescueOrQuarantine } from './engines/durable/damage.ts';

/** The child process of `rescue.ts`. It writes one of these on each line. */
export type RescueReport =
  { readonly entry: LogEvent } | { readonly share: number } | { readonly failure: string };

const report = (line: RescueReport): void => void writeSync(1, `${JSON.stringify(line)}\n`);

// If the node is killed, this process must release the store for the node's next start, even while its thread is blocked.
const WATCHDOG = `setInterval(() => process.ppid === ${process.ppid} || process.kill(process.pid, 'SIGKILL'), 50)`;
new Worker(WATCHDOG, { eval: true }).unref();

const [dataDir = '', name = '', damage = ''] = process.argv.slice(2);
try {
  const engine = engineFor(dataDir, name);
  const { rescue } = await engine.load();
  const path = join(dataDir, engine.files.name);
  rescueOrQuarantine(
    { ...engine, rescue },
    path,
    damage,
    (entry) => report({ entry }),
    (share) => report({ share }),
  );
} catch (error) {
  report({ failure: fileErrorText(error) ?? (error instanceof Error ? error.message : String(error)) });
}
// A natural exit would flush RocksDB.
process.exit();
