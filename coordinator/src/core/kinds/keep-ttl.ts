import { type Context, emptyContext } from '@circlet/shared/causality/context.ts';
import { endOf, exactTtl } from '@circlet/shared/causality/ttl.ts';
import type { NewWrite, ReadResult, WriteRequest } from '../client.ts';
import type { ClientResponse } from '../responses.ts';
import type { Flow } from '../request/flow.ts';
import type { WriteRun } from '../request/run.ts';

/** A plain put with `Circlet-TTL: keep`. The other kinds take the expiry from the read that they make anyway. */
export function* keepTtl(run: WriteRun): Flow<ClientResponse> {
  const { quorum, write, context } = run.request;
  const read = yield* run.read(quorum, context);
  return yield* run.write(yield* withKeptTtl(run, write, read), context ?? emptyContext);
}

/** Returns the write with the expiry of the last value to expire, if the client has asked for that. */
export function* withKeptTtl(run: WriteRun, write: NewWrite, read: ReadResult): Flow<NewWrite> {
  const { keepsTtl } = run.request;
  if (keepsTtl === undefined) return write;
  const values = yield* run.valuesShown(read);
  if (values.length === 0) return write;
  const endMs = Math.max(...values.map(endOf));
  return {
    ...write,
    packedTtl: Number.isFinite(endMs) ? exactTtl(write.writtenAtMs, endMs) : keepsTtl.orElse,
  };
}

/** Returns what the read before a write must include: an expiry is not kept from a value older than the client's. */
export function atLeastFor({ keepsTtl, context }: WriteRequest): Context | undefined {
  return keepsTtl && context;
}
