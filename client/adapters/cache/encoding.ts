import { isHashed, nameOf } from '../names.ts';

const VALUE_BYTES_MAX = 512 * 1024;
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

export interface Item {
  readonly key: string;
  readonly value: string;
}

/**
 * An item that fits the cluster's limits is stored as it is. Under a hashed name, the first line of the content is
 * the key. Content that is too large is compressed, which also wins back what the libraries' base64 adds.
 */
export async function encode({ key, value }: Item): Promise<[name: string, content: string | Uint8Array]> {
  if (typeof value !== 'string')
    throw new TypeError("The store takes only strings, so leave the library's serialization on.");
  const name = await nameOf(key);
  const text = isHashed(name) ? `${JSON.stringify(key)}\n${value}` : value;
  if (text.length * 3 <= VALUE_BYTES_MAX || !text.isWellFormed()) return [name, text];
  const bytes = new TextEncoder().encode(text);
  return [name, bytes.length <= VALUE_BYTES_MAX ? text : await piped(bytes, new CompressionStream('gzip'))];
}

export async function decode(name: string, content: Uint8Array): Promise<Item> {
  // No UTF-8 text begins with these bytes.
  const isGzip = content[0] === 0x1f && content[1] === 0x8b;
  const text = decoder.decode(isGzip ? await piped(content, new DecompressionStream('gzip')) : content);
  if (!isHashed(name)) return { key: name, value: text };
  const end = text.indexOf('\n');
  return { key: JSON.parse(text.slice(0, end)) as string, value: text.slice(end + 1) };
}

async function piped(
  bytes: Uint8Array,
  through: CompressionStream | DecompressionStream,
): Promise<Uint8Array> {
  const stream = new Blob([new Uint8Array(bytes)]).stream().pipeThrough(through);
  return new Uint8Array(await new Response(stream).arrayBuffer());
}
