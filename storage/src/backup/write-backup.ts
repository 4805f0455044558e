import { crc32 } from '@circlet/shared/hash/crc32.ts';
import type { SliceSize } from '../core/background/job.ts';
import { type Piece, piecesOf } from '../core/backup/pieces.ts';
import type { Snapshot } from '../core/backup/snapshot.ts';
import { hasServedTransactions } from '../core/backup/transaction-record.ts';
import type { Store } from '../core/store/store.ts';
import {
  FORMAT,
  FORMAT_WITH_HOLDS,
  FORMAT_WITH_INTENTS,
  FORMAT_WITH_STAGED,
  HEADER_BYTES,
  type Manifest,
  MANIFEST_FILE,
  ROWS_FILE,
} from './manifest.ts';
import type { Repository } from './repository/repository.ts';

/**
 * A backup is written while the node keeps serving. Rows are read on the serving thread, one piece at a time, when
 * the node's runner allows. SQLite's own backup holds the connection while it writes, and would block every
 * request on a slow volume.
 */
export interface BackupOptions {
  readonly store: Store;
  readonly snapshot?: Snapshot | undefined;
  readonly repository: Repository;
  readonly folder: string;
  readonly origin: Pick<Manifest, 'cluster' | 'clusterMark' | 'founding' | 'replicas' | 'node' | 'epoch'>;
  readonly begun: Date;
  /** Called for each piece, with the number of rows and hints read so far. */
  readonly progress: (piece: Piece, entries: number) => void;
  /** Called right after the last piece has been read. Returns the cluster backup that this one is a part of. */
  readonly onAllRead: () => Manifest['partOf'];
  /** Resolves when the next piece may be read, or when `signal` aborts. */
  readonly nextSlice: () => Promise<SliceSize>;
  /** Learns of an error of the store, as opposed to one of the location, before the backup fails with it. */
  readonly onStoreError?: ((error: unknown) => void) | undefined;
  readonly signal: AbortSignal;
}

export async function writeBackup(options: BackupOptions): Promise<Manifest> {
  const { repository, folder, begun, origin, store, signal, progress } = options;
  const copied = { rows: 0, hints: 0, damaged: 0, bytes: 0 };
  let partOf: Manifest['partOf'];
  const found = { intent: false, hold: false, staged: false, transactions: false };

  function readNext(pieces: Generator<Piece, void>): Piece | undefined {
    try {
      return pieces.next().value ?? undefined;
    } catch (error) {
      options.onStoreError?.(error);
      throw error;
    }
  }

  async function* rows(): AsyncGenerator<Uint8Array> {
    let size: SliceSize;
    let needsSlice = true;
    for (const pieces = piecesOf(store, () => size, options.snapshot); ;) {
      signal.throwIfAborted();
      if (needsSlice) size = await options.nextSlice();
      signal.throwIfAborted();
      const piece = readNext(pieces);
      if (piece === undefined) break;
      needsSlice = piece.isLastOfSlice;
      found.intent ||= piece.hasIntent;
      found.hold ||= piece.hasHold;
      found.staged ||= piece.hasStaged;
      found.transactions ||= piece.intendsWrite;
      copied[piece.table] += piece.entries;
      copied.damaged += piece.damaged;
      copied.bytes += HEADER_BYTES + piece.encoded.length;
      progress(piece, copied.rows + copied.hints);
      yield headerOf(piece.encoded);
      yield piece.encoded;
    }
    found.transactions ||= hasServedTransactions(store);
    partOf = options.onAllRead();
  }

  await repository.write(`${folder}/${ROWS_FILE}`, rows(), signal);
  const times = { begun: begun.toISOString(), done: new Date().toISOString() };
  const manifest: Manifest = {
    format: formatOf(found),
    ...origin,
    disk: store.disk,
    ...times,
    ...copied,
    partOf,
    ...(found.transactions && { hasTransactions: true }),
  };
  await repository.write(
    `${folder}/${MANIFEST_FILE}`,
    [Buffer.from(`${JSON.stringify(manifest, null, 2)}\n`)],
    signal,
  );
  return manifest;
}

/** Returns the lowest format that holds these rows, so that an earlier release restores every backup that it can read. */
function formatOf(found: Readonly<Record<'intent' | 'hold' | 'staged', boolean>>): Manifest['format'] {
  if (found.staged) return FORMAT_WITH_STAGED;
  if (found.hold) return FORMAT_WITH_HOLDS;
  return found.intent ? FORMAT_WITH_INTENTS : FORMAT;
}

function headerOf(piece: Uint8Array): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt32LE(piece.length, 0);
  header.writeUInt32LE(crc32(piece), 4);
  return header;
}
