import { type FileHandle, open } from 'node:fs/promises';
import { fileFailure } from '../../output/failure.ts';
import { checkStdinUse } from '../../support/stdin.ts';

/** The bytes of an import: a file, or stdin for `-`. */
export interface Source {
  /** Undefined for a pipe, which can also be read only once. */
  readonly totalBytes: number | undefined;
  /** Reads from the beginning. It ends early, without an error, when `halted` fires. */
  bytes(halted: AbortSignal): AsyncGenerator<Buffer>;
  close(): Promise<void>;
}

/** Large enough to make the cost per read negligible, and small compared with the records in flight. */
export const CHUNK_BYTES = 64 * 1024;

export async function openSource(path: string): Promise<Source> {
  checkStdinUse(path, 'data');
  if (path === '-') {
    return {
      totalBytes: undefined,
      bytes: (halted) => pipeBytes(process.stdin, 'standard input', halted),
      close: () => Promise.resolve(void process.stdin.destroy()),
    };
  }
  try {
    const file = await open(path);
    const stat = await file.stat();
    if (stat.isDirectory()) {
      await file.close();
      throw Object.assign(new Error('it is a directory'), { code: 'EISDIR' });
    }
    if (stat.isFile())
      return {
        totalBytes: stat.size,
        bytes: (halted) => fileBytes(file, path, halted),
        close: () => file.close(),
      };
    const stream = file.createReadStream({ highWaterMark: CHUNK_BYTES });
    return {
      totalBytes: undefined,
      bytes: (halted) => pipeBytes(stream, path, halted),
      close: () => Promise.resolve(void stream.destroy()),
    };
  } catch (error) {
    throw fileFailure(`read ${path}`, error);
  }
}

async function* fileBytes(file: FileHandle, path: string, halted: AbortSignal): AsyncGenerator<Buffer> {
  try {
    for (let position = 0; !halted.aborted;) {
      const { buffer, bytesRead } = await file.read(
        Buffer.allocUnsafe(CHUNK_BYTES),
        0,
        CHUNK_BYTES,
        position,
      );
      if (bytesRead === 0) return;
      position += bytesRead;
      yield buffer.subarray(0, bytesRead);
    }
  } catch (error) {
    throw fileFailure(`read ${path}`, error);
  }
}

async function* pipeBytes(
  stream: NodeJS.ReadableStream & { destroy(): unknown },
  name: string,
  halted: AbortSignal,
): AsyncGenerator<Buffer> {
  if (halted.aborted) return;
  // An idle pipe would otherwise block the shutdown.
  const onHalt = (): unknown => stream.destroy();
  halted.addEventListener('abort', onHalt, { once: true });
  try {
    for await (const data of stream) yield typeof data === 'string' ? Buffer.from(data) : data;
  } catch (error) {
    if (!halted.aborted) throw fileFailure(`read ${name}`, error);
  } finally {
    halted.removeEventListener('abort', onHalt);
  }
}
