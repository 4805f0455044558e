import { unreachable } from '@circlet/shared/assert.ts';
import { emptyContext } from '@circlet/shared/causality/context.ts';
import type { TouchRequest, WriteRequest } from '../client.ts';
import type { ClientResponse } from '../responses.ts';
import { attempt, Failed, type Flow } from '../request/flow.ts';
import { type FlowEnv, Run, type WriteRun } from '../request/run.ts';
import { blindDelete } from './blind-delete.ts';
import { conditional } from './conditional.ts';
import { keepTtl } from './keep-ttl.ts';
import { lww, lwwOverwrite } from './lww.ts';
import { replace } from './replace.ts';
import { touch } from './touch.ts';

/** Runs a write request from its first step to its response. */
export function* flowOf(env: FlowEnv, request: WriteRequest | TouchRequest): Flow<ClientResponse> {
  if (request.kind === 'touch') return responseOf(yield* attempt(touch(new Run(env, request))));
  const run = new Run(env, request);
  const response = responseOf(yield* attempt(run.acrossReapRounds(() => write(run))));
  // Only an `lww` write can lose to a value that its read has missed.
  return run.isDegraded && request.isLww ? { ...response, isDegraded: true } : response;
}

function write(run: WriteRun): Flow<ClientResponse> {
  const { intent } = run.request;
  switch (intent.kind) {
    case 'plain':
      return run.write(run.request.write, run.request.context ?? emptyContext);
    case 'keepTtl':
      return keepTtl(run);
    case 'conditional':
      return conditional(run, intent);
    case 'blindDelete':
      return blindDelete(run, intent);
    case 'replace':
      return replace(run, intent);
    case 'lww':
      return lww(run, intent);
    case 'lwwOverwrite':
      return lwwOverwrite(run, run.request.write, intent.isRequested);
    default:
      return unreachable(intent);
  }
}

function responseOf(result: ClientResponse | Failed): ClientResponse {
  return result instanceof Failed ? { kind: 'failed', failure: result.failure } : result;
}
