import { knowsWrite } from '@circlet/shared/causality/key-state.ts';
import type { WriteOfKind } from '../client.ts';
import type { ClientResponse } from '../responses.ts';
import type { Flow } from '../flow/flow.ts';
import { checkCondition, contextOf, finishRetry } from '../request/precondition.ts';
import type { WriteRun } from '../request/run.ts';
import { atLeastFor, withKeptTtl } from './keep-ttl.ts';

/** A write with `If-Match` (rule 17). It replaces only what its context covers, so two that both pass become siblings. */
export function* conditional(run: WriteRun, { condition }: WriteOfKind<'conditional'>): Flow<ClientResponse> {
  const read = yield* run.read(run.request.quorum, atLeastFor(run.request));
  const write = withKeptTtl(run, run.request.write, read);
  if (knowsWrite(read.state, write.writeId)) return yield* finishRetry(run, write, read);
  yield* checkCondition(run, condition, read);
  return yield* run.write(write, contextOf(run));
}
