import type { Sibling } from '@circlet/client/index.ts';
import { TTL_SECONDS_MAX } from '@circlet/shared/protocol/limits.ts';
import { formatCount } from '../ui/format.ts';
import { bytesOfHex, hexOf, isJsonType, textOf } from './formats.ts';
import { checkJson } from './json-fault.ts';
import { linesOf, type Meta, metaOf } from './metadata.ts';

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
  /** Seconds. 0 means that the value never expires. */
  readonly ttl: string;
  /** What an empty TTL stands for: the bucket's default, or the expiry of the edited value, in the browser's time. */
  readonly expiry: 'default' | 'never' | number;
}

/** What a put stores. */
export interface Version {
  readonly value: Uint8Array;
  readonly contentType: string;
  readonly meta: Meta;
  readonly ttlSeconds: number | undefined;
  /** Whether the user left the expiry as it was read. */
  readonly keepsExpiry: boolean;
}

export const EMPTY_DRAFT: Draft = {
  content: { as: 'text', text: '', lineBreak: '\n' },
  contentType: 'text/plain; charset=utf-8',
  meta: '',
  ttl: '',
  expiry: 'default',
};

export function draftOf(sibling: Sibling, readAtMs: number): Draft {
  return {
    content: textContentOf(sibling.value) ?? { as: 'file', bytes: sibling.value },
    contentType: sibling.contentType,
    meta: linesOf(sibling.meta),
    ttl: '',
    expiry: expiryOf(sibling, readAtMs),
  };
}

export const expiryOf = ({ ttlSeconds }: Sibling, readAtMs: number): Draft['expiry'] =>
  ttlSeconds === undefined ? 'never' : readAtMs + ttlSeconds * 1000;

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

/** Returns what to store in place of the `stored` versions, or throws an error that tells the user which field is wrong. */
export function versionOf(draft: Draft, stored: readonly Sibling[], nowMs: number): Version {
  const { content, contentType } = draft;
  const value = bytesOf(content);
  // A value that was stored as broken JSON can still get a new TTL or metadata.
  const isAsStored = stored.some((each) => each.contentType === contentType && isSame(each.value, value));
  if (content.as === 'text' && isJsonType(contentType) && !isAsStored) checkJson(content.text);
  if (/[^\t -~\x80-\xff]/.test(contentType))
    throw new Error('The content type has a character that cannot be stored. Use ASCII.');
  const meta = metaOf(
    draft.meta,
    stored.map((each) => each.meta),
  );
  const keepsExpiry = draft.ttl === '' && draft.expiry !== 'default';
  return { value, contentType, meta, ttlSeconds: ttlOf(draft, nowMs), keepsExpiry };
}

/** It is the same for a version and a stored sibling if they have the same value and metadata. */
export const fingerprintOf = ({ value, meta }: Pick<Version, 'value' | 'meta'>): string =>
  JSON.stringify([value.toBase64(), meta], Object.keys(meta).toSorted());

const isSame = (a: Uint8Array, b: Uint8Array): boolean =>
  a.length === b.length && a.every((byte, at) => byte === b[at]);

/** With less time left, the value and the draft would both be gone before the user has seen the result. */
const SECONDS_LEFT_MIN = 3;

/** Returns undefined if too little is left to save a value with it. */
export function secondsLeft(expiryMs: number, nowMs: number): number | undefined {
  const seconds = Math.ceil((expiryMs - nowMs) / 1000);
  return seconds < SECONDS_LEFT_MIN ? undefined : seconds;
}

function ttlOf({ ttl, expiry }: Draft, nowMs: number): number | undefined {
  if (!/^\d*$/.test(ttl)) throw new Error('The TTL must be a whole number of seconds.');
  if (ttl !== '') return checkTtl(Number(ttl));
  if (expiry === 'default') return undefined;
  const seconds = expiry === 'never' ? 0 : secondsLeft(expiry, nowMs);
  if (seconds === undefined) throw new Error('Its time has run out, so it needs a new TTL.');
  return seconds;
}

export function checkTtl(seconds: number): number {
  if (seconds <= TTL_SECONDS_MAX) return seconds;
  throw new Error(`An expiry can be at most ${formatCount(TTL_SECONDS_MAX / 86_400)} days away.`);
}
