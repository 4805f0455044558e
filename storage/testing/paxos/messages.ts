import { latin1, Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import type { Schema } from '@circlet/shared/codec/schema.ts';
import {
  type PaxosMessage,
  epochAccept,
  epochAccepted,
  epochChosen,
  epochPrepare,
  epochPromise,
  epochRefused,
  ROUND_MAX,
} from '@circlet/shared/protocol/node-node/paxos.ts';
import * as fc from 'fast-check';
import { sampleOf } from '@circlet/shared/testing/sample.ts';

export const SCHEMAS: {
  readonly [K in PaxosMessage['kind']]: Schema<Omit<PaxosMessage & { kind: K }, 'kind'>>;
} = {
  epochPrepare,
  epochPromise,
  epochAccept,
  epochAccepted,
  epochRefused,
  epochChosen,
};

export const KINDS = Object.keys(SCHEMAS) as readonly PaxosMessage['kind'][];

export function encode(message: PaxosMessage): Uint8Array {
  const writer = new Writer();
  (SCHEMAS[message.kind] as Schema<unknown>).write(writer, message);
  return writer.finish();
}

/** Decodes a message as a frame does: trailing bytes are an error. */
export function decode(kind: PaxosMessage['kind'], bytes: Uint8Array): PaxosMessage {
  const reader = new Reader(bytes);
  const fields: object = SCHEMAS[kind].read(reader);
  reader.finish();
  return { kind, ...fields } as PaxosMessage;
}

const digest = fc.uint8Array({ minLength: 16, maxLength: 16 }).map((bytes) => latin1(bytes));
const document = fc.uint8Array({ maxLength: 60 });
const of = fc.record({ epoch: fc.oneof(fc.nat({ max: 300 }), fc.maxSafeNat()), topology: digest });
const ballot = fc.record({
  round: fc.oneof(fc.integer({ min: 1, max: 300 }), fc.constantFrom(ROUND_MAX, ROUND_MAX - 1, 2 ** 31)),
  node: fc.oneof(fc.stringMatching(/^[a-z0-9](?:[a-z0-9-]{0,10}[a-z0-9])?$/), fc.constant('x'.repeat(63))),
});
const accepted = fc.option(fc.record({ ballot, document }), { nil: undefined });
const kind = <const K extends PaxosMessage['kind']>(is: K) => fc.constant(is);

/** Generators of small messages that cover everything the schemas allow. */
export const ANY_OF_KIND: { readonly [K in PaxosMessage['kind']]: fc.Arbitrary<PaxosMessage & { kind: K }> } =
  {
    epochPrepare: fc.record({ kind: kind('epochPrepare'), instance: of, ballot }),
    epochPromise: fc.record({ kind: kind('epochPromise'), instance: of, ballot, accepted }),
    epochAccept: fc.record({ kind: kind('epochAccept'), instance: of, ballot, document }),
    epochAccepted: fc.record({ kind: kind('epochAccepted'), instance: of, ballot }),
    epochRefused: fc.record({ kind: kind('epochRefused'), instance: of, ballot, promised: ballot }),
    epochChosen: fc.record({ kind: kind('epochChosen'), instance: of, document }),
  };

/** One message of each kind, with every optional field present. */
export const SAMPLES: readonly PaxosMessage[] = await Promise.all(
  KINDS.map((name) => {
    const isComplete = (message: PaxosMessage) =>
      message.kind !== 'epochPromise' || message.accepted !== undefined;
    const arbitrary: fc.Arbitrary<PaxosMessage> = ANY_OF_KIND[name];
    return sampleOf(arbitrary.filter(isComplete), 42);
  }),
);
