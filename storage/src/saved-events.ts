import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { gunzipSync, gzipSync } from 'node:zlib';
import { fileErrorText } from '@circlet/shared/io/file-errors.ts';
import { Reader } from '@circlet/shared/codec/bytes.ts';
import type { EventLog } from '@circlet/shared/diagnostics/event-log.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { clusterEvents } from '@circlet/shared/protocol/operator-node/diagnostics.ts';

/**
 * Keeps the events in a file, so that they outlast a stop of the whole cluster. The file is not synced, because
 * every node has a copy. It is named after the store, so that a node that leaves deletes both. The checksum of
 * gzip keeps a damaged file from spreading to the other processes.
 */
export function keepEvents(
  events: EventLog,
  storePath: string,
  log: (entry: LogEvent) => void,
  isDirectoryOwn = (): boolean => true,
): void {
  const file = `${storePath}-events`;
  try {
    if (existsSync(file))
      events.merge(clusterEvents.read(new Reader(gunzipSync(readFileSync(file)))), Date.now());
  } catch (error) {
    log({ level: 'warn', event: 'events_unreadable', fields: { reason: String(error) } });
  }
  events.onChange = (encoded) => {
    if (!isDirectoryOwn()) return;
    try {
      // On a full disk, writing in place would empty the file.
      writeFileSync(`${file}.new`, gzipSync(encoded));
      renameSync(`${file}.new`, file);
    } catch (error) {
      log({
        level: 'warn',
        event: 'events_not_saved',
        fields: { reason: fileErrorText(error) ?? String(error) },
      });
    }
  };
}
