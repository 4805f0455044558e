import { type Context, emptyContext } from '@circlet/shared/causality/context.ts';
import { knowsWrite, type WriteId } from '@circlet/shared/causality/key-state.ts';
import { endOf, exactTtl, expiryOf } from '@circlet/shared/causality/ttl.ts';
import type { NewWrite, ReadResult } from '../client.ts';
import type { WriteRequest } from '../request/contract.ts';
import type { ClientResponse } from '../responses.ts';
import type { Flow } from '../flow/flow.ts';
import type { WriteRun } from '../request/run.ts';

/** A plain put with `Circlet-TTL: keep`. The other kinds take the expiry from the read that they make anyway. */
export function* keepTtl(run: WriteRun): Flow<ClientResponse> {
  const { quorum, context } = run.request;
  const read = yield* run.read(quorum, context);
  const write = withKeptTtl(run, run.request.write, read);
  const response = yield* run.write(write, context ?? emptyContext);
  return knowsWrite(read.state, write.writeId) ? { ...response, isReplayed: true } : response;
}

/** Returns the write with the expiry of the last value to expire, if the client has asked for that. */
export function withKeptTtl(run: WriteRun, write: NewWrite, read: ReadResult): NewWrite {
  const { keepsTtl } = run.request;
  if (keepsTtl === undefined) return write;
  const writeId = write.keyed ? sharedId(run, write.writeId, read) : write.writeId;
  const values = run.valuesShown(read);
  if (values.length === 0) return { ...write, writeId };
  const endMs = Math.max(...values.map(endOf));
  const packedTtl = Number.isFinite(endMs) ? exactTtl(write.writtenAtMs, endMs) : keepsTtl.endlessTtl;
  return { ...write, writeId, packedTtl };
}

/**
 * Returns the id that all attempts at a put share. A put that keeps the TTL has two to choose from, and every release must
 * choose alike. A retry takes the one that it finds, because the first attempt may have created the key.
 */
export function sharedId(run: WriteRun, id: WriteId, read: ReadResult): WriteId {
  const endlessId = run.request.keepsTtl?.endlessId;
  if (endlessId === undefined || knowsWrite(read.state, id)) return id;
  if (knowsWrite(read.state, endlessId)) return endlessId;
  return run.valuesShown(read).some((value) => expiryOf(value) === undefined) ? endlessId : id;
}

/** Returns what the read before a write must include: an expiry is not kept from a value older than the client's. */
export function atLeastFor({ keepsTtl, context }: WriteRequest): Context | undefined {
  return keepsTtl && context;
}
