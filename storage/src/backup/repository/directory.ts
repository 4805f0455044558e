import { createReadStream } from 'node:fs';
import { mkdir, open, readdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fileCause } from '@circlet/shared/io/file-errors.ts';
import { NoSuchFile, type Repository } from './repository.ts';

/** Sync this often, because one large flush at the end would saturate the disk for other users. */
const SYNC_BYTES = 32 * 1024 * 1024;
const READ_BYTES = 1024 * 1024;

/** All I/O is asynchronous, so a slow, full or missing volume does not stall the node. */
export class Directory implements Repository {
  private readonly root: string;

  constructor(root: string) {
    this.root = root;
  }

  locationOf(path: string): string {
    return join(this.root, path);
  }

  async list(folder: string): Promise<readonly string[]> {
    const names = await this.namesIn(folder);
    return names.filter((name) => !name.endsWith(`+${UNFINISHED}`)).toSorted();
  }

  async *read(path: string): AsyncIterable<Uint8Array> {
    try {
      yield* createReadStream(this.locationOf(path), { highWaterMark: READ_BYTES });
    } catch (cause) {
      const isMissing = ['ENOENT', 'ENOTDIR', 'EISDIR'].includes(codeOf(cause));
      throw isMissing ? new NoSuchFile(`${this.locationOf(path)} does not exist`, { cause }) : cause;
    }
  }

  /** The file is written in the root, so that its folder appears only once the file is complete. */
  async write(path: string, chunks: Parameters<Repository['write']>[1], signal?: AbortSignal): Promise<void> {
    const unfinished = this.locationOf(stagedName(path) + UNFINISHED);
    const target = this.locationOf(path);
    const file = await mkdir(this.root, { recursive: true })
      .then(() => open(unfinished, 'w', 0o600))
      .catch((cause: unknown) => Promise.reject(this.unwritable(cause)));
    try {
      let unsynced = 0;
      for await (const chunk of chunks) {
        signal?.throwIfAborted();
        await file.appendFile(chunk);
        unsynced += chunk.length;
        if (unsynced < SYNC_BYTES) continue;
        await file.datasync();
        unsynced = 0;
      }
      await file.sync();
      signal?.throwIfAborted();
      await mkdir(dirname(target), { recursive: true });
      await rename(unfinished, target);
      for (const folder of new Set([dirname(target), this.locationOf('.')])) await syncDirectory(folder);
    } catch (error) {
      throw this.unwritable(error);
    } finally {
      await file.close();
      await rm(unfinished, { force: true });
    }
  }

  async remove(path: string): Promise<void> {
    const staged = (await this.namesIn('')).filter((name) => name.startsWith(stagedName(path)));
    for (const each of [...staged, path])
      await rm(this.locationOf(each), { recursive: true, force: true }).catch((cause: unknown) =>
        Promise.reject(this.unwritable(cause)),
      );
  }

  private async namesIn(folder: string): Promise<readonly string[]> {
    return await readdir(this.locationOf(folder)).catch((error: unknown) => {
      if (codeOf(error) === 'ENOENT') return [];
      throw Object.assign(
        new Error(`cannot read ${this.locationOf(folder)}: ${fileCause(error)}`, { cause: error }),
        { code: codeOf(error) },
      );
    });
  }

  private unwritable(cause: unknown): unknown {
    if (!(cause instanceof Error && 'syscall' in cause)) return cause;
    const user = process.getuid === undefined ? 'this user' : `user ${process.getuid()}`;
    const message = `${user} cannot write to the backup directory (${codeOf(cause)}): ${this.root}: ${fileCause(cause)}`;
    return new Error(message, { cause });
  }
}

const UNFINISHED = 'unfinished';

/** `a/b` becomes `.a+b+`, so the names of a folder's files begin with the folder's. */
function stagedName(path: string): string {
  return `.${path.replaceAll('/', '+')}+`;
}

function codeOf(error: unknown): string {
  return String(error instanceof Error && 'code' in error ? error.code : error);
}

async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path);
  await directory.sync().finally(async () => await directory.close());
}
