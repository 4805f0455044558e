import { randomBytes } from 'node:crypto';
import { closeSync, constants, fstatSync, ftruncateSync, openSync, writeSync } from 'node:fs';
import { isOutOfSpace } from './disk-space.ts';

/** Writing more at once would hold up requests. */
const GROWTH_BYTES_MAX = 2 * 1024 * 1024;

/** A file that only occupies space, so that the store has some left when another program fills the volume. */
export class Ballast {
  private readonly path: string;
  /** Undefined while the volume has no room even for an empty file. */
  private file: number | undefined;

  constructor(storePath: string) {
    this.path = ballastPathOf(storePath);
    this.unlessFull(() => this.open());
  }

  get bytes(): number {
    return this.file === undefined ? 0 : fstatSync(this.file).size;
  }

  /** Shrinks the file to `bytes`, or grows it a step towards that size, as far as the volume allows. */
  resize(bytes: number): void {
    const held = this.bytes;
    const added = Math.min(bytes - held, GROWTH_BYTES_MAX);
    if (added < 0) this.unlessFull(() => ftruncateSync(this.open(), bytes));
    // Zeros would take no space on a file system that compresses.
    if (added > 0) this.unlessFull(() => writeSync(this.open(), randomBytes(added), 0, added, held));
  }

  close(): void {
    if (this.file !== undefined) closeSync(this.file);
    this.file = undefined;
  }

  private open(): number {
    this.file ??= openSync(this.path, constants.O_RDWR | constants.O_CREAT | constants.O_NOFOLLOW, 0o600);
    return this.file;
  }

  private unlessFull(work: () => void): void {
    try {
      work();
    } catch (error) {
      if (!isOutOfSpace(error)) throw error;
    }
  }
}

export const ballastPathOf = (path: string) => `${path}.reserve`;
