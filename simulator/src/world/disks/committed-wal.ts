import { type CommittedWal, readCommittedWal } from '@circlet/storage/sqlite/integrity/wal.ts';

export function committedWal(wal: Buffer): CommittedWal {
  return readCommittedWal((at, bytes) => wal.subarray(at, at + bytes));
}
