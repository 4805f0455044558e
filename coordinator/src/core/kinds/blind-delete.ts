import type { ClientResponse } from '../responses.ts';
import type { Flow } from '../flow/flow.ts';
import { fromOwners } from '../request/quorum.ts';
import type { WriteRun } from '../request/run.ts';

/** A delete without a context, which replaces what it reads. It has no Idempotency-Key, so it is never a retry (rule 17). */
export function* blindDelete(run: WriteRun): Flow<ClientResponse> {
  const { quorum, write } = run.request;
  // With fewer than R owners, the delete could be acknowledged and leave the value in place.
  const read = yield* run.read(fromOwners(quorum));
  // A tombstone is written again: a failed attempt may have left it on one owner, and a delete promises W copies.
  if (read.state.siblings.length === 0) return { kind: 'nothing', context: read.context };
  const response = yield* run.write(write, read.context);
  if (response.kind !== 'written') return response;
  const existed = run.valuesShown(read).length > 0;
  return { kind: 'written', context: response.context, writeId: write.writeId, existed };
}
