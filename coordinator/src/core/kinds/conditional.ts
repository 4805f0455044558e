import { knowsWrite } from '@circlet/shared/causality/key-state.ts';
import type { WriteOfKind } from '../client.ts';
import type { ClientResponse } from '../responses.ts';
import type { Flow } from '../flow/flow.ts';
import { checkCondition, finishRetry } from '../request/precondition.ts';
import type { WriteRun } from '../request/run.ts';
import { atLeastFor, withKeptTtl } from './keep-ttl.ts';
import { lwwOverwrite } from './lww.ts';

/** A write with `If-Match` or `If-None-Match` (rule 17). */
export function* conditional(
  run: WriteRun,
  { condition, mayReplace }: WriteOfKind<'conditional'>,
): Flow<ClientResponse> {
  const { quorum, context } = run.request;
  const read = yield* run.read(quorum, atLeastFor(run.request));
  const write = withKeptTtl(run, run.request.write, read);
  if (knowsWrite(read.state, write.writeId)) return yield* finishRetry(run, write, read);
  const hidden = yield* checkCondition(run, condition, read);
  // Without a context of its own, the write replaces what was read. Otherwise it would only add a sibling.
  if (hidden === undefined) return yield* run.write(write, context ?? read.context);
  // The key has only values that lose to a delete. A retryable put may not simply replace them (rule 42).
  return yield* write.keyed ? lwwOverwrite(run, write, mayReplace) : run.write(write, hidden.context);
}
