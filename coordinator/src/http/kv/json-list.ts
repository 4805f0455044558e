import { NO_STORE, uncachedReply, type Reply } from '../reply.ts';

/**
 * An item of a JSON list, encoded as soon as it is known. Large values would otherwise wait as base64 in the
 * JavaScript heap, be copied into one string there, and stay until the heap has doubled.
 */
export class EncodedItem {
  readonly json: Buffer;

  constructor(item: object) {
    this.json = Buffer.from(JSON.stringify(item));
  }
}

/** Returns a 200 with the object `{...before, [name]: items, ...after}`. */
export function listReply(
  name: string,
  items: readonly object[],
  before: object = {},
  after: object = {},
): Reply {
  if (!items.some((item) => item instanceof EncodedItem))
    return uncachedReply(200, { ...before, [name]: items, ...after });
  const pieces = items.flatMap((item) => [
    COMMA,
    (item instanceof EncodedItem ? item : new EncodedItem(item)).json,
  ]);
  const opening = JSON.stringify({ ...before, [name]: [] }).slice(0, -']}'.length);
  const rest = JSON.stringify(after).slice('{'.length);
  const closing = rest === '}' ? ']}' : `],${rest}`;
  const body = Buffer.concat([Buffer.from(opening), ...pieces.slice(1), Buffer.from(closing)]);
  return { status: 200, headers: { 'Content-Type': 'application/json', ...NO_STORE }, body };
}

const COMMA = Buffer.from(',');
