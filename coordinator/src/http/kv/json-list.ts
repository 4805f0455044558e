import { FRESH, freshReply, type Reply } from '../reply.ts';

/**
 * An item of a JSON list that is encoded as soon as it is known. Large values would otherwise wait as base64 in the JavaScript heap,
 * be copied there into one string, and stay until the heap has doubled.
 */
export class Encoded {
  readonly json: Buffer;

  constructor(item: object) {
    this.json = Buffer.from(JSON.stringify(item));
  }
}

/** A 200 with the object `{...before, [name]: items, ...after}`. */
export function listReply(
  name: string,
  items: readonly object[],
  before: object = {},
  after: object = {},
): Reply {
  if (!items.some((item) => item instanceof Encoded))
    return freshReply(200, { ...before, [name]: items, ...after });
  const pieces = items.flatMap((item) => [COMMA, (item instanceof Encoded ? item : new Encoded(item)).json]);
  const opening = JSON.stringify({ ...before, [name]: [] }).slice(0, -']}'.length);
  const rest = JSON.stringify(after).slice('{'.length);
  const closing = rest === '}' ? ']}' : `],${rest}`;
  const body = Buffer.concat([Buffer.from(opening), ...pieces.slice(1), Buffer.from(closing)]);
  return { status: 200, headers: { 'Content-Type': 'application/json', ...FRESH }, body };
}

const COMMA = Buffer.from(',');
