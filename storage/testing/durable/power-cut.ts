import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Prng } from '@circlet/shared/prng.ts';
import type { Layout, SyncMode } from './committer.ts';
import { COMMITTER } from './programs.ts';

/**
 * Simulates what a power cut leaves of a directory, from the traced system calls of a process that wrote to
 * it. Synced writes survive. Each unsynced write is kept, dropped, or torn at sector boundaries. Lost
 * directory entries and disks that ignore syncs are not simulated.
 */
export type TracedCall = FileCall | { readonly kind: 'ack'; readonly write: number };

type FileCall = { readonly file: string } & (
  | { readonly kind: 'write'; readonly offset: number; readonly bytes: Buffer }
  | { readonly kind: 'rename'; readonly to: string }
  | { readonly kind: 'truncate'; readonly size: number }
  | { readonly kind: 'sync' }
  | { readonly kind: 'unlink' }
);

const SECTOR = 512;

/**
 * Runs the committer under strace and returns its calls in order. Checkpoints are frequent, so that power
 * cuts also hit them.
 */
export function traced(
  directory: string,
  store: string,
  count: number,
  sync: SyncMode,
  layout: Layout = 'usual',
): readonly TracedCall[] {
  return tracedProgram(directory, [
    COMMITTER,
    join(directory, 'data', store),
    '0',
    String(count),
    '40',
    sync,
    layout,
  ]);
}

/** Runs a script under strace, and returns its calls on the files below `directory`/data. */
export function tracedProgram(directory: string, script: readonly string[]): readonly TracedCall[] {
  mkdirSync(directory, { recursive: true });
  const log = join(directory, 'trace');
  const data = join(directory, 'data');
  const calls = 'trace=pwrite64,write,fsync,fdatasync,ftruncate,unlink,unlinkat,rename';
  const strace = ['-f', '-qq', '-y', '-xx', '-s', '2000000', '-e', calls, '-o', log];
  const { status, stderr } = spawnSync('strace', [...strace, process.execPath, ...script], {
    encoding: 'utf8',
  });
  if (status !== 0) throw new Error(`the traced process failed: ${stderr}`);
  const sizes = new Map<string, number>();
  const lines = joinSplitCalls(readFileSync(log, 'latin1').split('\n'));
  return lines.flatMap((line) => parse(line, `${data}/`, sizes));
}

/** strace splits a call over two lines when another thread makes one meanwhile. It counts where it ends. */
export function joinSplitCalls(lines: readonly string[]): readonly string[] {
  const unfinished = new Map<string, string>();
  return lines.flatMap((line) => {
    const [, start, startedBy = ''] = /^((\d+) .*) <unfinished \.\.\.>$/.exec(line) ?? [];
    if (start !== undefined) {
      unfinished.set(startedBy, start);
      return [];
    }
    const [, resumedBy = '', end] = /^(\d+) +<\.\.\. \w+ resumed>(.*)$/.exec(line) ?? [];
    return end === undefined ? [line] : [`${unfinished.get(resumedBy)}${end}`];
  });
}

const FD = String.raw`\d+<([^>]*)>`;
const BYTES = String.raw`"([^"]*)"`;
const WRITE = new RegExp(String.raw`^\d+ +pwrite64\(${FD}, ${BYTES}, \d+, (\d+)\)`);
const PRINT = new RegExp(String.raw`^\d+ +write\(1<[^>]*>, ${BYTES}`);
const APPEND = new RegExp(String.raw`^\d+ +write\(${FD}, ${BYTES}, \d+\)`);
const RENAME = new RegExp(String.raw`^\d+ +rename\(${BYTES}, ${BYTES}\) += 0`);
const SYNC = new RegExp(String.raw`^\d+ +f(?:data)?sync\(${FD}\) += 0`);
const TRUNCATE = new RegExp(String.raw`^\d+ +ftruncate\(${FD}, (\d+)\)`);
const UNLINK = new RegExp(String.raw`^\d+ +unlink\(${BYTES}\)`);
const UNLINK_IN = new RegExp(String.raw`^\d+ +unlinkat\(${FD}, ${BYTES}, 0\)`);

/** `sizes` has the bytes appended to each file so far. */
function parse(line: string, directory: string, sizes: Map<string, number>): readonly TracedCall[] {
  const append = APPEND.exec(line);
  const rename = RENAME.exec(line);
  const write = WRITE.exec(line);
  const print = PRINT.exec(line);
  const sync = SYNC.exec(line);
  const truncate = TRUNCATE.exec(line);
  const unlink = UNLINK.exec(line);
  const unlinkIn = UNLINK_IN.exec(line);
  let call: FileCall | undefined;
  if (write !== null) {
    call = { kind: 'write', file: textOf(write[1]), offset: Number(write[3]), bytes: unhex(write[2]) };
  } else if (print !== null) {
    const acked = /^acked (\d+)\n$/.exec(textOf(print[1]));
    return acked === null ? [] : [{ kind: 'ack', write: Number(acked[1]) }];
  } else if (append !== null) {
    const [file, bytes] = [textOf(append[1]), unhex(append[2])];
    call = { kind: 'write', file, offset: sizes.get(file) ?? 0, bytes };
    sizes.set(file, call.offset + bytes.length);
  } else if (rename !== null) {
    call = { kind: 'rename', file: textOf(rename[1]), to: textOf(rename[2]).slice(directory.length) };
    sizes.delete(call.file);
  } else if (sync !== null) {
    call = { kind: 'sync', file: textOf(sync[1]) };
  } else if (truncate !== null) {
    call = { kind: 'truncate', file: textOf(truncate[1]), size: Number(truncate[2]) };
  } else if (unlink !== null) {
    call = { kind: 'unlink', file: textOf(unlink[1]) };
  } else if (unlinkIn !== null) {
    call = { kind: 'unlink', file: join(textOf(unlinkIn[1]), textOf(unlinkIn[2])) };
  }
  return call?.file.startsWith(directory) === true
    ? [{ ...call, file: call.file.slice(directory.length) }]
    : [];
}

function textOf(escaped: string | undefined): string {
  return unhex(escaped).toString();
}

function unhex(escaped: string | undefined): Buffer {
  return Buffer.from((escaped ?? '').replaceAll('\\x', ''), 'hex');
}

/** Returns the files as they might be found after a power cut that follows the first `cut` calls. */
export function afterCut(
  calls: readonly TracedCall[],
  cut: number,
  prng: Prng,
  before: ReadonlyMap<string, Buffer> = new Map(),
): ReadonlyMap<string, Buffer> {
  const happened = calls.slice(0, cut);
  const lastSync = new Map<string, number>();
  happened.forEach((call, i) => {
    if (call.kind === 'sync') lastSync.set(call.file, i);
  });
  const files = new Map<string, Image>(
    [...before].map(([name, bytes]) => [name, { bytes: Buffer.from(bytes), size: bytes.length }]),
  );
  happened.forEach((call, i) => {
    if (call.kind === 'ack' || call.kind === 'sync') return;
    if (call.kind === 'unlink') {
      files.delete(call.file);
      return;
    }
    const image = files.get(call.file) ?? { bytes: Buffer.alloc(0), size: 0 };
    if (call.kind === 'rename') {
      const moved = [...files].filter(([name]) => `${name}/`.startsWith(`${call.file}/`));
      for (const [name, content] of moved) {
        files.delete(name);
        files.set(call.to + name.slice(call.file.length), content);
      }
      return;
    }
    files.set(call.file, image);
    const isSynced = i < (lastSync.get(call.file) ?? -1);
    const luck = isSynced ? 0 : prng.next();
    if (call.kind === 'truncate') {
      if (luck < 0.5) resize(image, call.size);
    } else if (luck < 0.4) {
      overwrite(image, call.offset, call.bytes);
    } else if (luck < 0.7) {
      for (let sector = 0; sector < call.bytes.length; sector += SECTOR) {
        const piece = call.bytes.subarray(sector, sector + SECTOR);
        if (prng.next() < 0.5) overwrite(image, call.offset + sector, piece);
      }
    }
  });
  return new Map([...files].map(([name, { bytes, size }]) => [name, bytes.subarray(0, size)]));
}

interface Image {
  bytes: Buffer;
  size: number;
}

function overwrite(image: Image, offset: number, piece: Buffer): void {
  if (offset + piece.length > image.size) resize(image, offset + piece.length);
  piece.copy(image.bytes, offset);
}

function resize(image: Image, size: number): void {
  if (size > image.bytes.length) image.bytes = Buffer.concat([image.bytes], 2 * size);
  else image.bytes.fill(0, Math.min(size, image.size));
  image.size = size;
}

export function restore(directory: string, files: ReadonlyMap<string, Buffer>): void {
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true });
  for (const [name, bytes] of files) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), bytes);
  }
}
