import { crc32 } from 'node:zlib';
import { expect, it } from 'vitest';
import { locate } from '../core/hints/hint-ledger.ts';
import { piecesOf } from '../core/backup/pieces.ts';
import { MemoryStore } from '../core/store/memory-store.ts';
import { BackupUnusable, HEADER_BYTES, type Manifest, readManifest } from './manifest.ts';
import { type NodeBackup, readBackups } from './read-backup.ts';
import type { Repository } from './repository/repository.ts';

const MIB = 2 ** 20;

function repositoryOf(content: () => Iterable<Uint8Array>): Repository {
  const repository: Pick<Repository, 'locationOf' | 'read'> = {
    locationOf: (path) => `/backups/${path}`,
    async *read() {
      yield* content();
    },
  };
  return repository as Repository;
}

function backupOf(content: () => Iterable<Uint8Array>, bytes: number, rows = 0): NodeBackup {
  const manifest = { bytes, rows, hints: 0 } as Manifest;
  return { repository: repositoryOf(content), folder: 'a', manifest, generation: undefined };
}

function headerOf(length: number, checksum: number): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt32LE(length, 0);
  header.writeUInt32LE(checksum, 4);
  return header;
}

it('a piece that is longer than any release writes is refused at its header', async () => {
  const backup = backupOf(() => [headerOf(3072 * MIB, 0)], 4096 * MIB);
  await expect(readBackups([backup], () => undefined)).rejects.toThrow(
    '/backups/a is damaged (the piece at byte 0 is longer than 2049 MiB)',
  );
});

it('a piece whose damaged length is very long is refused without being collected', async () => {
  const chunk = Buffer.alloc(MIB);
  const chunksByReader: number[] = [];
  function* content(): Generator<Uint8Array> {
    const reader = chunksByReader.push(0) - 1;
    yield headerOf(64 * MIB, 1);
    for (let count = 1; count <= 100; count++) {
      chunksByReader[reader] = count;
      yield chunk;
    }
  }
  await expect(readBackups([backupOf(content, 100 * MIB)], () => undefined)).rejects.toThrow(
    'is damaged (at byte 0)',
  );
  expect(chunksByReader).toEqual([0, 64]);
});

it('rows that merges have grown far beyond the limit of a put are read, and the file only once more', async () => {
  const store = new MemoryStore();
  store.begin();
  for (const name of ['a', 'b'])
    store.put('rows', locate(Buffer.from(`\x01b${name}`)), Buffer.alloc(33 * MIB, name));
  store.commit();
  const file = Buffer.concat(
    [...piecesOf(store)].flatMap(({ encoded }) => [headerOf(encoded.length, crc32(encoded)), encoded]),
  );
  let readers = 0;
  function* content(): Generator<Uint8Array> {
    readers++;
    for (let at = 0; at < file.length; at += MIB) yield file.subarray(at, at + MIB);
  }
  const lengths: number[] = [];
  await readBackups([backupOf(content, file.length, 2)], ({ entries }) =>
    lengths.push(...entries.map(({ value }) => value.length)),
  );
  expect(lengths).toEqual([33 * MIB, 33 * MIB]);
  expect(readers).toBe(2);
});

it('a manifest beyond 1 MiB is refused by its name', async () => {
  const reading = readManifest(
    repositoryOf(() => [Buffer.alloc(MIB + 1, ' ')]),
    'a',
  );
  await expect(reading).rejects.toThrow(BackupUnusable);
  await expect(reading).rejects.toThrow('/backups/a/backup.json is damaged (it is larger than 1 MiB)');
});
