import { crc32 } from '@circlet/shared/hash/crc32.ts';
import { describeGaps } from '@circlet/shared/api/backup-gaps.ts';
import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import { hexOfGeneration } from '../core/backup/backups.ts';
import { type DecodedPiece, decodePiece } from '../core/backup/pieces.ts';
import { BackupUnusable, HEADER_BYTES, type Manifest, readManifest, ROWS_FILE } from './manifest.ts';
import { NoSuchFile, type Repository } from './repository/repository.ts';

/** One node's backup: a folder such as `storage-0-2026-12-17T060000Z`. */
export interface NodeBackup {
  readonly repository: Repository;
  readonly folder: string;
  readonly manifest: Manifest;
  /** The generation that made it. A backup that names none belongs to no cluster. */
  readonly generation: string | undefined;
}

/** Throws {@link BackupUnusable}. */
export async function openBackup(repository: Repository, folder: string): Promise<NodeBackup> {
  const manifest = await readManifest(repository, folder);
  const backup = {
    repository,
    folder,
    manifest,
    generation: manifest.founding ?? manifest.partOf?.generation,
  };
  return { ...backup, generation: backup.generation ?? (await generationInRows(backup)) };
}

/** Every release has written the generation into the first piece. */
async function generationInRows(backup: NodeBackup): Promise<string | undefined> {
  try {
    for await (const encoded of piecesIn(backup)) {
      const { origin } = decodePiece(encoded);
      return origin && hexOfGeneration(origin.generation);
    }
    return undefined;
  } catch (error) {
    throw asUnusable(backup, error);
  }
}

function asUnusable(backup: NodeBackup, error: unknown): unknown {
  if (!(error instanceof DecodeError || error instanceof NoSuchFile)) return error;
  return new BackupUnusable(`${locationOf(backup)} is damaged (${error.message}): use another backup`);
}

export const bytesIn = (parts: readonly NodeBackup[]): number =>
  parts.reduce((sum, { manifest }) => sum + manifest.bytes, 0);

export const corruptRowsIn = (parts: readonly NodeBackup[]): number =>
  parts.reduce((sum, { manifest }) => sum + manifest.damaged, 0);

/** See {@link describeGaps}. */
export const gapsIn = (parts: readonly NodeBackup[]): string | undefined =>
  describeGaps(parts.map(({ manifest }) => ({ name: manifest.node, corruptRows: manifest.damaged })));

export const locationOf = ({ repository, folder }: NodeBackup): string => repository.locationOf(folder);

/**
 * Reads backups through, and verifies every byte. Throws {@link BackupUnusable}, also for a {@link DecodeError} of
 * `visit`, so the caller must not use what it has visited until this returns.
 */
export async function readBackups(
  parts: readonly NodeBackup[],
  visit: (piece: DecodedPiece, bytesRead: number) => void,
): Promise<void> {
  let bytesRead = 0;
  for (const part of parts) {
    try {
      let entries = 0;
      for await (const encoded of piecesIn(part)) {
        const piece = decodePiece(encoded);
        entries += piece.entries.length;
        visit(piece, (bytesRead += HEADER_BYTES + encoded.length));
      }
      if (entries !== part.manifest.rows + part.manifest.hints)
        throw new DecodeError('its row count differs from the manifest');
    } catch (error) {
      throw asUnusable(part, error);
    }
  }
}

/** Every release ends a piece with the row that takes it past 256 KiB, and no row has more than 2 GiB. */
const PIECE_MIB_MAX = 2048 + 1;
/**
 * A put fills a row to 8 MiB, and only merges take it further (rule 19). A longer piece than this is more likely a
 * damaged length, so it gets memory only after its checksum has matched.
 */
const LIKELY_PIECE_BYTES = 32 * 2 ** 20;

async function* piecesIn({ repository, folder, manifest }: NodeBackup): AsyncGenerator<Uint8Array> {
  const read = (): AsyncIterable<Uint8Array> =>
    repository.read(folder === '' ? ROWS_FILE : `${folder}/${ROWS_FILE}`);
  let trustedBytes = LIKELY_PIECE_BYTES;
  let at = 0;
  let pending: Uint8Array[] = [];
  let pendingBytes = 0;
  let needed = HEADER_BYTES;
  for await (const chunk of read()) {
    pending.push(chunk);
    pendingBytes += chunk.length;
    if (pendingBytes < needed) continue;
    let bytes = Buffer.concat(pending);
    for (;;) {
      needed = HEADER_BYTES + (bytes.length < HEADER_BYTES ? 0 : bytes.readUInt32LE(0));
      if (bytes.length > 0 && at + needed > manifest.bytes) throw new DecodeError(`at byte ${at}`);
      if (needed > PIECE_MIB_MAX * 2 ** 20)
        throw new DecodeError(`the piece at byte ${at} is longer than ${PIECE_MIB_MAX} MiB`);
      if (needed > trustedBytes) {
        const checksum = await checksumOf(read(), at + HEADER_BYTES, at + needed);
        if (checksum !== bytes.readUInt32LE(4)) throw new DecodeError(`at byte ${at}`);
        // Each such check reads the file from its start, and doubling keeps them few.
        trustedBytes = 2 * needed;
      }
      if (bytes.length < needed) break;
      const piece = bytes.subarray(HEADER_BYTES, needed);
      if (crc32(piece) !== bytes.readUInt32LE(4)) throw new DecodeError(`at byte ${at}`);
      yield piece;
      at += needed;
      bytes = bytes.subarray(needed);
    }
    [pending, pendingBytes] = [[bytes], bytes.length];
  }
  if (at !== manifest.bytes) throw new DecodeError('its length differs from the manifest');
}

async function checksumOf(file: AsyncIterable<Uint8Array>, start: number, end: number): Promise<number> {
  let checksum = 0;
  let at = 0;
  for await (const chunk of file) {
    const part = chunk.subarray(Math.max(0, start - at), end - at);
    if (part.length > 0) checksum = crc32(part, checksum);
    at += chunk.length;
    if (at >= end) break;
  }
  return checksum;
}
