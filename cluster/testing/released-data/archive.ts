import { globSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib';

/**
 * An archive is one Brotli stream: a line of JSON with the names and sizes of a folder's files, and then their bytes.
 * Its window spans all replicas, so three stores take little more room than one.
 */
const pathOf = (commit: string) => join(import.meta.dirname, `${commit}.br`);

export function pack(commit: string, folder: string): void {
  const files = globSync('**', { cwd: folder })
    .filter((name) => statSync(join(folder, name)).isFile())
    .map((name) => ({ name, bytes: readFileSync(join(folder, name)) }));
  const index = Buffer.from(`${JSON.stringify(files.map(({ name, bytes }) => [name, bytes.length]))}\n`);
  const params = {
    [constants.BROTLI_PARAM_LGWIN]: constants.BROTLI_MAX_WINDOW_BITS,
    [constants.BROTLI_PARAM_QUALITY]: 9,
  };
  const content = Buffer.concat([index, ...files.map(({ bytes }) => bytes)]);
  writeFileSync(pathOf(commit), brotliCompressSync(content, { params }));
}

export function unpack(commit: string, folder: string): void {
  const content = brotliDecompressSync(readFileSync(pathOf(commit)));
  let at = content.indexOf('\n') + 1;
  for (const [name, size] of JSON.parse(content.toString('utf8', 0, at)) as [string, number][]) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), content.subarray(at, at + size), { mode: 0o600 });
    at += size;
  }
}
