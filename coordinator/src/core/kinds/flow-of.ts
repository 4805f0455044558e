import { unreachable } from '@circlet/shared/assert.ts';
import { emptyContext } from '@circlet/shared/causality/context.ts';
import type { TouchRequest, WriteRequest } from '../request/contract.ts';
import type { ClientResponse } from '../responses.ts';
import { caught, Failed, type Flow } from '../flow/flow.ts';
import { type RunEnv, Run, type WriteRun } from '../request/run.ts';
import { blindDelete } from './blind-delete.ts';
import { conditional } from './conditional.ts';
import { keepTtl } from './keep-ttl.ts';
import { lww, lwwOverwrite } from './lww.ts';
import { replace } from './replace.ts';
import { touch } from './touch.ts';

/** Runs a write request from its first step to its response. */
export function* flowOf(
  env: RunEnv,
  request: WriteRequest | TouchRequest,
  arrivedMs: number,
): Flow<ClientResponse> {
  const run = new Run(env, request, arrivedMs);
  const flow = request.kind === 'touch' ? touch(run as Run<TouchRequest>) : write(run as WriteRun);
  const result = yield* caught(flow);
  let response: ClientResponse =
    result instanceof Failed ? { kind: 'failed', failure: result.failure } : result;
  if (run.mayHaveDuplicateAttempt) response = { ...response, mayHaveDuplicateAttempt: true };
  // Only an `lww` write can lose to a value that its read has missed.
  return run.isDegraded && request.kind === 'write' && request.isLww
    ? { ...response, isDegraded: true }
    : response;
}

/** The kinds that may find an earlier attempt, and copy it, must heed reap rounds. */
function write(run: WriteRun): Flow<ClientResponse> {
  const { writeKind } = run.request;
  switch (writeKind.kind) {
    case 'plain':
      return run.write(run.request.write, run.request.context ?? emptyContext);
    case 'keepTtl':
      return keepTtl(run);
    case 'conditional':
      return run.acrossReapRounds(() => conditional(run, writeKind));
    case 'blindDelete':
      return blindDelete(run);
    case 'replace':
      return run.acrossReapRounds(() => replace(run, writeKind));
    case 'lww':
      return run.acrossReapRounds(() => lww(run, writeKind));
    case 'lwwOverwrite':
      return lwwOverwrite(run, run.request.write, writeKind.mayReplace);
    default:
      return unreachable(writeKind);
  }
}
