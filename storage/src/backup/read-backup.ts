import { basename, dirname } from 'node:path';
import { crc32 } from 'node:zlib';
import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import { type DecodedPiece, decodePiece } from '../core/backup/pieces.ts';
import { Catalog, clusterBackupsIn, type NodeBackup } from './catalog.ts';
import {
  BackupUnusable,
  CLUSTER_BACKUP_NAME,
  HEADER_BYTES,
  MANIFEST_FILE,
  readManifest,
  ROWS_FILE,
} from './manifest.ts';
import { isUrl, openRepository } from './repository/open.ts';
import { NoSuchFile } from './repository/repository.ts';

/** What a path or URL that an operator gave stands for. */
export type Found =
  | { readonly kind: 'node'; readonly parts: readonly [NodeBackup] }
  | { readonly kind: 'cluster'; readonly parts: readonly NodeBackup[] }
  /** The location is no backup, but may hold some. */
  | { readonly kind: 'repository'; readonly catalog: Catalog };

/** A cluster backup lacks parts and there are newer ones, as after retention has deleted it. */
export class BackupOutlived extends BackupUnusable {}

/**
 * Resolves `LOCATION`, `LOCATION/NODE-TIME` or `LOCATION/TIME`, the last of which is a cluster backup. Throws
 * {@link BackupUnusable} if it names a backup that is absent or incomplete.
 */
export async function findBackup(given: string): Promise<Found> {
  const location = given.replace(/(?<=[^/:])\/+$/, '');
  const repository = await openRepository(location);
  const names = await repository.list('');
  if (names.includes(MANIFEST_FILE) || names.includes(ROWS_FILE))
    return {
      kind: 'node',
      parts: [{ repository, folder: '', manifest: await readManifest(repository, '') }],
    };
  const name = basename(location);
  if (names.length > 0 || !CLUSTER_BACKUP_NAME.test(name))
    return { kind: 'repository', catalog: new Catalog(repository) };
  const parent = isUrl(location) ? location.slice(0, -name.length - 1) : dirname(location);
  const all = clusterBackupsIn(await new Catalog(await openRepository(parent)).all());
  const [backup] = all
    .filter((each) => each.name === name)
    .toSorted((a, b) => a.missing.length - b.missing.length);
  if (backup?.missing.length === 0) return { kind: 'cluster', parts: backup.parts };
  const complete = all.filter(({ missing }) => missing.length === 0).map((each) => each.name);
  const fault =
    backup === undefined
      ? `${parent} has no cluster backup named ${name}`
      : `the cluster backup ${location} is incomplete, because it has no usable part of ${backup.missing.join(', ')}`;
  const isOutlived =
    (backup?.parts.length ?? 0) < (backup?.nodes ?? 1) && complete.some((each) => each > name);
  throw new (isOutlived ? BackupOutlived : BackupUnusable)(
    `${fault}; ${complete.length === 0 ? 'this machine sees no complete backup there' : `the complete ones are ${complete.slice(-7).join(', ')}`}`,
  );
}

export const bytesIn = (parts: readonly NodeBackup[]): number =>
  parts.reduce((sum, { manifest }) => sum + manifest.bytes, 0);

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
      if (!(error instanceof DecodeError || error instanceof NoSuchFile)) throw error;
      throw new BackupUnusable(`${locationOf(part)} is damaged (${error.message}): use another backup`);
    }
  }
}

async function* piecesIn({ repository, folder, manifest }: NodeBackup): AsyncGenerator<Uint8Array> {
  let at = 0;
  let pending: Uint8Array[] = [];
  let pendingBytes = 0;
  let needed = HEADER_BYTES;
  for await (const chunk of repository.read(folder === '' ? ROWS_FILE : `${folder}/${ROWS_FILE}`)) {
    pending.push(chunk);
    pendingBytes += chunk.length;
    if (pendingBytes < needed) continue;
    let bytes = Buffer.concat(pending);
    for (;;) {
      needed = HEADER_BYTES + (bytes.length < HEADER_BYTES ? 0 : bytes.readUInt32LE(0));
      if (bytes.length > 0 && at + needed > manifest.bytes) throw new DecodeError(`at byte ${at}`);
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
