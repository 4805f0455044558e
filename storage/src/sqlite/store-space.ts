import { statSync } from 'node:fs';
import type { StoreSpace } from '../engines/durable/reserve.ts';
import { walPathOf } from './integrity/wal-watermark.ts';
import type { SqliteStore } from './sqlite-store.ts';

export function spaceOf(store: SqliteStore, path: string): StoreSpace {
  const { size, commits } = store;
  const walBytes = () => sizeOf(walPathOf(path));
  return {
    ownBytes: () => sizeOf(path) + walBytes(),
    growthBytes: () => size.fileBytes - sizeOf(path),
    reusableBytes: () => size.fileBytes - store.bytes(),
    wal: { bytes: walBytes, checkpoint: () => commits.checkpoint(), empty: () => commits.emptyWal() },
    setSpaceNeeded: (isNeeded) => {
      size.isSpaceNeeded = isNeeded;
    },
  };
}

function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}
