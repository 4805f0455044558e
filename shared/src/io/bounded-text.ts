import { closeSync, openSync, readSync } from 'node:fs';

/** Enough for any file of settings, keys or certificates. A bundle of all public authorities has 200 KiB. */
export const SETTINGS_BYTES_MAX = 4 * 2 ** 20;

const CHUNK_BYTES = 64 * 1024;

export class TooLarge extends Error {
  override name = 'TooLarge';

  constructor(bytesMax: number) {
    super(`it is larger than ${bytesMax / 2 ** 20} MiB`);
  }
}

/** Reads a stream as UTF-8. Throws {@link TooLarge} as soon as it passes `bytesMax`. */
export async function streamText(
  stream: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  bytesMax = SETTINGS_BYTES_MAX,
): Promise<string> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of stream) {
    bytes += chunk.length;
    if (bytes > bytesMax) throw new TooLarge(bytesMax);
    chunks.push(chunk);
  }
  return new TextDecoder().decode(Buffer.concat(chunks));
}

/** Reads a file as UTF-8. Throws {@link TooLarge} as soon as it passes `bytesMax`, because a pipe or device states no size. */
export function fileText(path: string, bytesMax = SETTINGS_BYTES_MAX): string {
  const file = openSync(path, 'r');
  try {
    const buffer = Buffer.allocUnsafe(CHUNK_BYTES);
    const chunks: Buffer[] = [];
    let bytes = 0;
    for (let read = readSync(file, buffer); read > 0; read = readSync(file, buffer)) {
      bytes += read;
      if (bytes > bytesMax) throw new TooLarge(bytesMax);
      chunks.push(Buffer.from(buffer.subarray(0, read)));
    }
    return Buffer.concat(chunks).toString();
  } finally {
    closeSync(file);
  }
}
