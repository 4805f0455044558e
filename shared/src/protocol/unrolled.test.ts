import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { anyKinds } from '../../testing/messages.ts';
import { Reader, Writer } from '../codec/bytes.ts';
import { type Fields, type Schema, struct } from '../codec/schema.ts';
import { propose, proposeReply, vote, voteReply } from './atomic.ts';
import { lead, leadReply, merge, mergeReply, read, readReply } from './replica.ts';

const unrolled = {
  lead,
  leadReply,
  merge,
  mergeReply,
  read,
  readReply,
  propose,
  proposeReply,
  vote,
  voteReply,
};

function encode(schema: Schema<unknown>, value: unknown): Uint8Array {
  const writer = new Writer();
  schema.write(writer, value);
  return writer.finish();
}

it.each(Object.keys(unrolled) as (keyof typeof unrolled)[])(
  'the unrolled codec of %s writes and reads what the struct of its fields does',
  (kind) => {
    const schema: Schema<unknown> = unrolled[kind];
    const general = struct<Fields>(unrolled[kind].fields);
    fc.assert(
      fc.property<[unknown]>(anyKinds[kind], (message) => {
        const bytes = encode(general, message);
        expect(encode(schema, message)).toEqual(bytes);
        expect(schema.read(new Reader(bytes))).toEqual({ kind, ...general.read(new Reader(bytes)) });
      }),
    );
  },
);
