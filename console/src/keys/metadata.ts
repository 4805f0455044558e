import type { Sibling } from '@circlet/client/index.ts';
import { META_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { formatBytes } from '../ui/format.ts';
import { textOf } from './formats.ts';

/** Metadata is stored as the bytes of headers, which the client gives as one character for each byte. */
export type Meta = Sibling['meta'];

/** Reads the bytes as UTF-8 if they are that, and otherwise as Latin-1, which the clients write. */
export function metaTextOf(stored: string): string {
  return textOf(Uint8Array.from(stored, (byte) => byte.charCodeAt(0))) ?? stored;
}

/** Returns one `name: value` on each line. */
export function linesOf(meta: Meta): string {
  return Object.entries(meta)
    .map(([name, stored]) => `${name}: ${metaTextOf(stored)}`)
    .join('\n');
}

/** Encodes the lines as UTF-8. A line that shows an entry of `before` keeps that entry's bytes. */
export function metaOf(lines: string, before: readonly Meta[]): Meta {
  const known = before.flatMap((each) => Object.entries(each));
  const meta = new Map<string, string>();
  for (const line of lines.split('\n').filter((each) => each.trim() !== '')) {
    const [name, text] = entryOf(line);
    if (meta.has(name)) throw new Error(`The metadata has the name "${name}" twice.`);
    const same = known.find(([each, stored]) => each === name && metaTextOf(stored) === text);
    meta.set(name, same?.[1] ?? new TextEncoder().encode(text).reduce(appendByte, ''));
  }
  if ([...meta].flat().join('').length > META_BYTES_MAX)
    throw new Error(`The metadata may have at most ${formatBytes(META_BYTES_MAX)}.`);
  return Object.fromEntries(meta);
}

const appendByte = (text: string, byte: number): string => text + String.fromCharCode(byte);

function entryOf(line: string): [name: string, text: string] {
  const colon = line.indexOf(':');
  const name = line.slice(0, Math.max(0, colon)).trim().toLowerCase();
  if (name === '') throw new Error('Each line of the metadata must be "name: value".');
  if (!/^[\w!#$%&'*+.^`|~-]+$/.test(name))
    throw new Error(`"${name}" cannot be a name in the metadata. Use ASCII letters, digits and dashes.`);
  // `trim` would also remove a no-break space, which a header value may begin or end with.
  const text = line.slice(colon + 1).replace(/^[ \t]+|[ \t]+$/g, '');
  if (/[^\t -~\x80-\u{10ffff}]/u.test(text))
    throw new Error(`The metadata "${name}" has a control character.`);
  return [name, text];
}
