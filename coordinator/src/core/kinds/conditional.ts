import { emptyContext } from '@circlet/shared/causality/context.ts';
import { knowsWrite } from '@circlet/shared/causality/key-state.ts';
import type { IntentOf, ReadResult } from '../client.ts';
import type { ClientResponse } from '../responses.ts';
import type { Flow } from '../request/flow.ts';
import { checkCondition, finishRetry } from '../request/precondition.ts';
import { fromOwners } from '../request/quorum.ts';
import type { WriteRun } from '../request/run.ts';
import { atLeastFor, withKeptTtl } from './keep-ttl.ts';
import { lwwOverwrite } from './lww.ts';

/** A write with `If-Match` or `If-None-Match` (rule 17). */
export function* conditional(run: WriteRun, { condition }: IntentOf<'conditional'>): Flow<ClientResponse> {
  const { quorum, context } = run.request;
  const read = yield* run.read(quorum, atLeastFor(run.request));
  const write = yield* withKeptTtl(run, run.request.write, read);
  if (knowsWrite(read.state, write.writeId)) return yield* finishRetry(run, write, read);
  const hidden = yield* checkCondition(run, condition, read);
  if (hidden !== undefined) return yield* createOver(run, hidden);
  // Without a context of its own, the write replaces what was read. Otherwise it would only add a sibling.
  return yield* run.write(write, context ?? read.context);
}

/** A delete without a context, which replaces what it reads. */
export function* blindDelete(run: WriteRun, { condition }: IntentOf<'blindDelete'>): Flow<ClientResponse> {
  const { quorum, write } = run.request;
  // With fewer than R owners, the delete could be acknowledged and leave the value in place.
  const read = yield* run.read(fromOwners(quorum));
  if (knowsWrite(read.state, write.writeId)) return yield* finishRetry(run, write, read);
  const hidden = yield* checkCondition(run, condition, read);
  if (hidden !== undefined) return yield* createOver(run, hidden);
  // A tombstone is written again: a failed attempt may have left it on one owner, and a delete promises W copies.
  if (read.state.siblings.length === 0) return { kind: 'nothing', context: read.context };
  const response = yield* run.write(write, read.context);
  if (response.kind !== 'written') return response;
  const existed = (yield* run.valuesShown(read)).length > 0;
  return { kind: 'written', context: response.context, writeId: write.writeId, existed };
}

/** Writes a key that readers take for absent, although it has values that lose to a delete. */
function* createOver(run: WriteRun, hidden: ReadResult): Flow<ClientResponse> {
  const { write, context, policy } = run.request;
  if (!write.keyed) return yield* run.write(write, hidden.context);
  // A retryable write needs the same context on every attempt, so it cannot use that of the read.
  if (context !== undefined) return yield* run.write(write, context);
  if (policy === 'lww') return yield* lwwOverwrite(run, write, false);
  return { ...(yield* run.write(write, emptyContext)), maySpareValues: true };
}
