import { statSync } from 'node:fs';
import type { StoreSpace } from '../engines/durable/reserve.ts';
import { walPathOf } from './integrity/wal-watermark.ts';
import type { SqliteStore } from './sqlite-store.ts';

export function spaceOf({ size, commits }: SqliteStore, path: string): StoreSpace {
  return {
    fileBytes: () => sizeOf(path),
    checkpointedBytes: () => size.fileBytes,
    walBytes: () => sizeOf(walPathOf(path)),
    checkpoint: () => commits.checkpoint(),
    emptyWal: () => commits.emptyWal(),
    setSpaceNeeded: (isNeeded) => {
      size.isSpaceNeeded = isNeeded;
    },
  };
}

function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}
