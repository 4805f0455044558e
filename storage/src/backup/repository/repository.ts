/**
 * Where backups are kept: a directory, or a prefix in an S3 bucket. Nodes may share one. Paths are relative to its
 * root, with `/` between their parts.
 */
export interface Repository {
  /** The directory or `s3://` URL of a path, for messages. It holds no credentials. */
  locationOf(path: string): string;
  /** Returns the names of the files and folders directly in a folder, sorted. `''` is the root. A missing folder is empty. */
  list(folder: string): Promise<readonly string[]>;
  /** Streams a file with bounded memory. Iterating throws {@link NoSuchFile} if there is none. */
  read(path: string): AsyncIterable<Uint8Array>;
  /**
   * Creates or replaces a file, with bounded memory. Readers see all of it or none, and it is durable when this
   * returns. If the chunks throw or the signal fires, nothing is stored.
   */
  write(
    path: string,
    chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
    signal?: AbortSignal,
  ): Promise<void>;
  /** Deletes a file, or a folder with everything in it, including what interrupted writes left there. A missing one is no error. */
  remove(path: string): Promise<void>;
}

export class NoSuchFile extends Error {
  override name = 'NoSuchFile';
}
