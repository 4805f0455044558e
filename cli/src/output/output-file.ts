import { randomBytes } from 'node:crypto';
import { constants, type Stats, writeFileSync } from 'node:fs';
import { access, type FileHandle, lstat, open, readlink, realpath, rename } from 'node:fs/promises';
import { basename, dirname, isAbsolute, join, sep } from 'node:path';
import { removedAtEnd } from '../support/temporary.ts';
import { fileFailure } from './failure.ts';
import { writeData } from './terminal.ts';

/** A file that a command writes for its user. Every error is a `Failure` that names the file. */
export interface OutputFile extends AsyncDisposable {
  /** False for a pipe or a device, which receives each write at once and cannot be rolled back. */
  readonly atomic: boolean;
  /** Appends. Wait for one write before the next. */
  write(data: Uint8Array | string): Promise<void>;
  /**
   * Flushes the file to disk and renames it into place. Disposing of it without a commit discards what was
   * written.
   */
  commit(): Promise<void>;
}

const PRIVATE = 0o600;

/**
 * Writes to a temporary file beside `path` and renames it on `commit`, so that a failure or a signal leaves an earlier
 * file as it was. It follows symbolic links and keeps the mode of the file that it replaces. A new file is private,
 * unless `mode` says otherwise.
 */
export async function openOutputFile(path: string, mode = PRIVATE): Promise<OutputFile> {
  const explained = async <T>(work: Promise<T>): Promise<T> =>
    await work.catch((error: unknown) => {
      throw fileFailure(`write ${path}`, error);
    });
  const file = await explained(openTarget(path, mode));
  return {
    atomic: file.atomic,
    write: async (data) => await explained(file.write(data)),
    commit: async () => await explained(file.commit()),
    [Symbol.asyncDispose]: async () => await explained(Promise.resolve(file[Symbol.asyncDispose]())),
  };
}

export async function writeOutputFile(path: string, data: Uint8Array | string, mode?: number): Promise<void> {
  await using file = await openOutputFile(path, mode);
  await file.write(data);
  await file.commit();
}

/** An inherited descriptor may lead to a regular file, but the shell has opened that one, perhaps to append to it. */
const DESCRIPTOR = /^\/(?:dev|proc\/\d+)\/fd\/(\d+)$/;
const LINKS_MAX = 40;

async function openTarget(path: string, mode: number): Promise<OutputFile> {
  let target = path;
  for (let links = 0; links < LINKS_MAX; links++) {
    // The system refuses the name of a directory with the right error.
    if (target === '' || target.endsWith(sep)) break;
    target = join(await realpath(dirname(target)), basename(target));
    const descriptor = DESCRIPTOR.exec(target)?.[1];
    if (descriptor === '1') return STDOUT;
    if (descriptor !== undefined) break;
    const found = await lstat(target).catch(unless('ENOENT'));
    if (found === undefined || found.isFile()) return await openReplacement(target, found, mode);
    if (!found.isSymbolicLink()) break;
    const link = await readlink(target);
    target = isAbsolute(link) ? link : `${dirname(target)}${sep}${link}`;
  }
  const handle = await open(path, 'a');
  return {
    atomic: false,
    write: async (data) => await handle.appendFile(data),
    commit: async () => await handle.close(),
    [Symbol.asyncDispose]: async () => await handle.close(),
  };
}

/** Not opened by its name, which fails where stdout is a socket. */
export const STDOUT: OutputFile = {
  atomic: false,
  write: writeData,
  commit: () => Promise.resolve(),
  [Symbol.asyncDispose]: () => Promise.resolve(),
};

async function openReplacement(
  target: string,
  earlier: Stats | undefined,
  mode: number,
): Promise<OutputFile> {
  // A rename would replace a file that the user has made read-only.
  if (earlier !== undefined) await access(target, constants.W_OK);
  const temporary = join(dirname(target), `.circlet-${randomBytes(6).toString('hex')}.tmp`);
  await using opening = new AsyncDisposableStack();
  opening.use(createTemporary(temporary, earlier === undefined ? mode : PRIVATE));
  const handle = opening.use(await open(temporary, 'a'));
  if (earlier !== undefined) await copyPermissions(earlier, handle);
  const opened = opening.move();
  return {
    atomic: true,
    write: async (data) => await handle.appendFile(data),
    commit: async () => {
      await handle.sync();
      await handle.close();
      await rename(temporary, target);
      await syncDirectory(dirname(target));
    },
    [Symbol.asyncDispose]: async () => await opened.disposeAsync(),
  };
}

/** Synchronous, so that no signal handler runs between creating the file and arranging its removal. */
function createTemporary(path: string, mode: number): Disposable {
  writeFileSync(path, '', { flag: 'wx', mode });
  return removedAtEnd(path);
}

/**
 * Copies the owner and mode where possible. Only root may change an owner, and some file systems support
 * neither.
 */
async function copyPermissions({ uid, gid, mode }: Stats, handle: FileHandle): Promise<void> {
  await handle.chown(uid, gid).catch(unless('EPERM', 'EINVAL', 'ENOTSUP'));
  await handle.chmod(mode & 0o777).catch(unless('EPERM', 'ENOTSUP'));
}

/** Makes the rename durable where the system can: not on Windows, nor in a directory that cannot be read. */
async function syncDirectory(path: string): Promise<void> {
  const unsupported = unless('EISDIR', 'EPERM', 'EACCES', 'EINVAL', 'ENOTSUP');
  await using directory = await open(path).catch(unsupported);
  await directory?.sync().catch(unsupported);
}

/** A rejection handler that rethrows every error but those with one of these codes. */
function unless(...codes: readonly string[]): (error: NodeJS.ErrnoException) => undefined {
  return (error) => {
    if (!codes.includes(error.code ?? '')) throw error;
  };
}
