import type { HttpRequest } from '../request.ts';
import { Refused, invalidParameter } from '../../service/problems.ts';

/** A limit on the elements and members in a body, and the refusal of a body that has more. */
export interface ItemLimit {
  readonly count: number;
  readonly reason: string;
  readonly detail: string;
}

const FEW_ITEMS: ItemLimit = {
  count: 256,
  reason: 'body',
  detail: 'The body has more array elements and object members than any valid one.',
};

/** Reads and parses a JSON body, or throws Refused. The caller must validate the result. `mediaType` is accepted beside plain JSON. */
export async function jsonBody(
  request: HttpRequest,
  bytesMax: number,
  items = FEW_ITEMS,
  mediaType?: string,
): Promise<unknown> {
  const text = await jsonText(request, bytesMax, mediaType);
  const excess = excessOf(text, DEPTH_MAX, items.count);
  if (excess === 'depth')
    throw invalidParameter('body', `JSON may be nested at most ${DEPTH_MAX} levels deep.`);
  if (excess === 'items') throw invalidParameter(items.reason, items.detail);
  return parseJson(text);
}

export function isJsonObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Reads the text of a JSON body, or throws Refused. Check its depth before parsing it. */
export async function jsonText(request: HttpRequest, bytesMax: number, mediaType?: string): Promise<string> {
  checkMediaType(request, mediaType);
  // Budget for two copies: the parsed text, and the values decoded from it.
  const bytes = await request.body(bytesMax, { copies: 2 });
  try {
    return utf8.decode(bytes);
  } catch {
    throw notJson();
  }
}

export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    // The parser's error would quote part of the body.
    throw notJson();
  }
}

function notJson(): Refused {
  return invalidParameter('body', 'The body is not valid JSON in UTF-8.');
}

/** Twice the depth of any valid request. */
const DEPTH_MAX = 8;
const utf8 = new TextDecoder('utf-8', { fatal: true });

/**
 * Accepts `application/json`, and the default types of command line tools. From a browser it accepts only
 * JSON, because a web page can send the other types to any host without a preflight, even to a server on the
 * user's own machine.
 */
function checkMediaType(request: HttpRequest, mediaType: string | undefined): void {
  const type = (request.header('content-type') ?? '').split(';', 1)[0]?.trim().toLowerCase() ?? '';
  if (type === 'application/json' || type === mediaType) return;
  if (TOOL_DEFAULT_TYPES.has(type) && request.header('origin') === undefined) return;
  throw new Refused({
    code: 'unsupported_media_type',
    detail: 'Send the body with Content-Type: application/json.',
  });
}

const TOOL_DEFAULT_TYPES: ReadonlySet<string> = new Set([
  '',
  'text/plain',
  'application/x-www-form-urlencoded',
]);

const SPACE = 0x20;
const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;
const OPEN_BRACKET = 0x5b;
const CLOSE_BRACKET = 0x5d;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;

/** Returns valid JSON in UTF-8, without the whitespace between its tokens. */
export function withoutSpace(json: string): Uint8Array {
  const bytes = Buffer.from(json);
  let length = 0;
  let isInString = false;
  let isAfterBackslash = false;
  for (let i = 0; i < bytes.length; i++) {
    const byte = bytes[i] as number;
    if (isInString || byte > SPACE) bytes[length++] = byte;
    if (byte === QUOTE && !isAfterBackslash) isInString = !isInString;
    isAfterBackslash = byte === BACKSLASH && !isAfterBackslash;
  }
  return bytes.subarray(0, length);
}

export function isDeeperThan(text: string, depthMax: number): boolean {
  return excessOf(text, depthMax, Number.POSITIVE_INFINITY) !== undefined;
}

/**
 * Checks the structure before parsing. 200,000 nested arrays take far more memory than their brackets, and a
 * million small items take far longer to parse and validate than the values that would fill the same body.
 */
export function excessOf(text: string, depthMax: number, itemsMax: number): 'depth' | 'items' | undefined {
  let depth = 0;
  let items = 0;
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code === QUOTE) i = endOfString(text, i);
    else if (code === CLOSE_BRACKET || code === CLOSE_BRACE) depth--;
    else if (code === COMMA || code === OPEN_BRACKET || code === OPEN_BRACE) {
      if (code !== COMMA) depth++;
      items++;
      if (depth > depthMax) return 'depth';
      if (items > itemsMax) return 'items';
    }
  }
  return undefined;
}

/**
 * Returns the end of the string that starts at `start`. Strings make up most of a batch, so they are skipped
 * quickly.
 */
function endOfString(text: string, start: number): number {
  let end = start;
  do {
    end = text.indexOf('"', end + 1);
  } while (end > 0 && isEscaped(text, end));
  return end < 0 ? text.length : end;
}

function isEscaped(text: string, at: number): boolean {
  let backslashes = 0;
  while (text.charCodeAt(at - 1 - backslashes) === BACKSLASH) backslashes++;
  return backslashes % 2 === 1;
}
