import { accessSync, constants, existsSync, mkdirSync, statSync } from 'node:fs';
import { userInfo } from 'node:os';
import { dirname, resolve } from 'node:path';

const CAUSES: Readonly<Record<string, string>> = {
  ENOENT: 'no such file or directory',
  EACCES: 'permission denied',
  EPERM: 'not permitted',
  EISDIR: 'it is a directory',
  ENOTDIR: 'part of the path is not a directory',
  EEXIST: 'a file of that name exists already',
  ENOSPC: 'no space left on the device',
  EROFS: 'the file system is read-only',
  EDQUOT: 'the disk quota is used up',
  EFBIG: 'the file is too large',
  ELOOP: 'too many levels of symbolic links',
  ENAMETOOLONG: 'the name is too long',
  EIO: 'input/output error',
  EMFILE: 'too many open files',
  EPIPE: 'its reader has closed the pipe',
};

/** Words the error of a file or pipe as `cat` would. A refusal also names the user, and the owner of what is in the way. */
export function fileCause(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const { code = '', path, syscall } = error as NodeJS.ErrnoException;
  const cause = CAUSES[code] ?? error.message;
  if (path === undefined || syscall?.startsWith('spawn')) return cause;
  // Node's recursive mkdir reports a read-only file system as ENOENT.
  if (code === 'ENOENT' && syscall === 'mkdir') return whyUnwritable(path) ?? cause;
  // Callers name what they write, which may be above or below the file that is in the way.
  if (code === 'EEXIST' && syscall === 'mkdir') return `a file named ${path} exists already`;
  if (code !== 'EACCES' && code !== 'EPERM') return cause;
  const obstacle = nearestExisting(path);
  const { uid, mode } = statSync(obstacle);
  return `${cause} for ${currentUser()}; ${obstacle} belongs to uid ${uid} and has mode ${(mode & 0o7777).toString(8)}`;
}

/** Says why this process cannot write or create a file or directory, for libraries whose errors do not. Undefined if it can. */
export function whyUnwritable(path: string): string | undefined {
  const existing = nearestExisting(path);
  try {
    const isDirectory = statSync(existing).isDirectory();
    if (!isDirectory && existing !== resolve(path)) return `${existing} is not a directory`;
    accessSync(existing, constants.W_OK | (isDirectory ? constants.X_OK : constants.R_OK));
    return undefined;
  } catch (error) {
    return fileCause(error);
  }
}

export class UnwritableError extends Error {
  override name = 'UnwritableError';

  constructor(path: string, why: string, options?: ErrorOptions) {
    super(`cannot write ${path}: ${why}`, options);
  }
}

/** Creates a directory with its parents, unless it exists. Throws {@link UnwritableError}. */
export function makeDirectory(path: string): void {
  try {
    mkdirSync(path, { recursive: true });
  } catch (error) {
    throw new UnwritableError(path, fileCause(error), { cause: error });
  }
}

/** Names the path and the cause of a failed call to the file system. Undefined for any other error. */
export function fileErrorText(error: unknown): string | undefined {
  if (!(error instanceof Error && 'syscall' in error && 'path' in error)) return undefined;
  return `cannot use ${String(error.path)}: ${fileCause(error)}`;
}

function nearestExisting(path: string): string {
  let at = resolve(path);
  while (!existsSync(at) && at !== dirname(at)) at = dirname(at);
  return at;
}

function currentUser(): string {
  const uid = `uid ${process.geteuid?.()}`;
  try {
    return `the user ${userInfo().username} (${uid})`;
  } catch {
    // A container's user often has no name.
    return uid;
  }
}
