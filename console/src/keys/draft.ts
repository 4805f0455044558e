import type { Sibling } from '@circlet/client/index.ts';
import { bytesOfHex, hexOf, isJsonType, textOf } from './formats.ts';
import { checkJson } from './json-fault.ts';

/** A value as the editor holds it. A text area reports every line break as LF, so `lineBreak` restores CRLF. */
export type Content =
  | { readonly as: 'text'; readonly text: string; readonly lineBreak: '\n' | '\r\n' }
  | { readonly as: 'hex'; readonly text: string }
  | { readonly as: 'file'; readonly bytes: Uint8Array };

/** The fields of the editor. */
export interface Draft {
  readonly content: Content;
  readonly contentType: string;
  /** One `name: value` on each line. */
  readonly meta: string;
  /** Seconds. 0 means that the value never expires, and an empty field that the bucket decides. */
  readonly ttl: string;
  /** The version that the draft began with, and when that was read. */
  readonly origin: { readonly sibling: Sibling; readonly readAtMs: number } | undefined;
}

/** What a put stores. */
export interface Version {
  readonly value: Uint8Array;
  readonly contentType: string;
  readonly meta: Readonly<Record<string, string>>;
  readonly ttlSeconds: number | undefined;
  /** Whether the user left the expiry as it was read. */
  readonly keepsExpiry: boolean;
}

export const EMPTY_DRAFT: Draft = {
  content: { as: 'text', text: '', lineBreak: '\n' },
  contentType: 'text/plain; charset=utf-8',
  meta: '',
  ttl: '',
  origin: undefined,
};

export function draftOf(sibling: Sibling, readAtMs: number): Draft {
  return {
    content: textContentOf(sibling.value) ?? { as: 'file', bytes: sibling.value },
    contentType: sibling.contentType,
    meta: Object.entries(sibling.meta)
      .map(([name, text]) => `${name}: ${text}`)
      .join('\n'),
    ttl: ttlFieldOf(sibling),
    origin: { sibling, readAtMs },
  };
}

const ttlFieldOf = ({ ttlSeconds }: Sibling): string =>
  String(ttlSeconds === undefined ? 0 : Math.max(1, ttlSeconds));

/** Returns undefined if a text area would not give these bytes back. */
function textContentOf(bytes: Uint8Array): Content | undefined {
  const stored = textOf(bytes);
  if (stored === undefined) return undefined;
  const lineBreak = stored.includes('\r') ? '\r\n' : '\n';
  const text = stored.replace(/\r\n?/g, '\n');
  return text.replaceAll('\n', lineBreak) === stored ? { as: 'text', text, lineBreak } : undefined;
}

/** Returns the same bytes in another form, or throws if they have no such form. */
export function convert(content: Content, as: Content['as']): Content {
  const bytes = bytesOf(content);
  if (as === 'file') return { as, bytes };
  if (as === 'hex') return { as, text: hexOf(bytes) };
  const text = textContentOf(bytes);
  if (text === undefined) throw new Error('These bytes would not survive as text. Edit them as hex.');
  return text;
}

function bytesOf(content: Content): Uint8Array {
  if (content.as === 'file') return content.bytes;
  if (content.as === 'text')
    return new TextEncoder().encode(content.text.replaceAll('\n', content.lineBreak));
  const bytes = bytesOfHex(content.text);
  if (bytes === undefined) throw new Error('Hex must be pairs of the digits 0 to 9 and a to f.');
  return bytes;
}

/** Returns what to store, or throws an error that tells the user which field is wrong. */
export function versionOf(draft: Draft, nowMs: number): Version {
  const { content, contentType, origin } = draft;
  const value = bytesOf(content);
  // A value that was stored as broken JSON can still get a new TTL or metadata.
  const isAsStored = origin?.sibling.contentType === contentType && isSame(origin.sibling.value, value);
  if (content.as === 'text' && isJsonType(contentType) && !isAsStored) checkJson(content.text);
  const keepsExpiry = origin !== undefined && draft.ttl === ttlFieldOf(origin.sibling);
  return { value, contentType, meta: metaOf(draft.meta), ttlSeconds: ttlOf(draft, nowMs), keepsExpiry };
}

const isSame = (a: Uint8Array, b: Uint8Array): boolean =>
  a.length === b.length && a.every((byte, at) => byte === b[at]);

function metaOf(text: string): Version['meta'] {
  const meta = new Map<string, string>();
  for (const line of text.split('\n').filter((each) => each.trim() !== '')) {
    const colon = line.indexOf(':');
    const name = line.slice(0, Math.max(0, colon)).trim().toLowerCase();
    if (name === '') throw new Error('Each line of the metadata must be "name: value".');
    if (meta.has(name)) throw new Error(`The metadata has the name "${name}" twice.`);
    // `trim` would also remove a no-break space, which a header value may begin or end with.
    meta.set(name, line.slice(colon + 1).replace(/^[ \t]+|[ \t]+$/g, ''));
  }
  return Object.fromEntries(meta);
}

/** An untouched field gives the time that is left, so that the expiry stays. */
function ttlOf({ ttl, origin }: Draft, nowMs: number): number | undefined {
  if (ttl === '') return undefined;
  if (!/^\d+$/.test(ttl)) throw new Error('The TTL must be a whole number of seconds.');
  if (origin === undefined || ttl === '0' || ttl !== ttlFieldOf(origin.sibling)) return Number(ttl);
  return Math.max(1, Number(ttl) - Math.floor((nowMs - origin.readAtMs) / 1000));
}
