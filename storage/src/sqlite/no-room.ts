import { closeSync, fsyncSync, openSync, rmSync, writeSync } from 'node:fs';
import { constants } from 'node:os';

/** More than the few blocks that a failed write of SQLite can have left free. */
const PROBE_BYTES = 256 * 1024;

/** Whether an error of `node:fs` means a full volume or a used-up quota. Node has no `code` for EDQUOT, only its number. */
export function isNoRoom(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  const { code, errno } = error as NodeJS.ErrnoException;
  return code === 'ENOSPC' || code === 'EDQUOT' || errno === -constants.errno.EDQUOT;
}

/** Whether a new file beside this one finds no room. Any other failure is not lack of room. */
export function lacksRoomBeside(file: string): boolean {
  const path = `${file}-probe`;
  let descriptor: number | undefined;
  try {
    descriptor = openSync(path, 'w');
    // At once: a process that dies here leaves nothing behind.
    rmSync(path);
    const bytes = new Uint8Array(PROBE_BYTES);
    for (let at = 0; at < PROBE_BYTES; ) at += writeSync(descriptor, bytes, at, PROBE_BYTES - at, at);
    fsyncSync(descriptor);
    return false;
  } catch (error) {
    return isNoRoom(error);
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

/** Of what `statfs` returns. Blocks are counted in `frsize`, which older Nodes do not tell; on virtiofs `bsize` is 256 times that. */
export function availableBytes(of: { bavail: number; bsize: number; frsize?: number | undefined }): number {
  return of.bavail * (of.frsize ?? of.bsize);
}
