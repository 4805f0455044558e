import { type Context, isTruncated } from '@circlet/shared/causality/context.ts';
import type { ClientRequest, GetRequest, ReadResult, TouchRequest, WriteRequest } from '../client.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import type { ClientResponse } from '../responses.ts';
import type { Operations } from '../rpc/operations.ts';
import type { Traceable } from '../rpc/trace-buffer.ts';
import type { Step } from '../step.ts';
import { WriteOperation } from '../write/write.ts';
import { type ActiveRequests, tracedFor } from './active-requests.ts';
import { type ActionResults, Failed, type Flow, type ReadAction, type WriteAction } from './flow.ts';
import { flowOf } from '../kinds/flow-of.ts';
import { isAllOnOwners } from './last-write.ts';
import type { FlowEnv } from './run.ts';

interface ActiveWrite {
  readonly request: Traceable<WriteRequest | TouchRequest>;
  readonly flow: Flow<ClientResponse>;
  /** The write has no Idempotency-Key, and may have a second dot. */
  mayHaveDuplicateAttempt: boolean;
}

/**
 * Runs the requests for ordinary keys. A get is one read operation. For a write, the function of its kind in `kinds/` says
 * which read and write operations it takes, and the executor performs them one after the other.
 */
export class RequestExecutor {
  private readonly step: Step;
  private readonly clusterState: ClusterState;
  private readonly operations: Operations;
  private readonly requests: ActiveRequests;
  private readonly env: FlowEnv;

  constructor(step: Step, clusterState: ClusterState, operations: Operations, requests: ActiveRequests) {
    this.step = step;
    this.clusterState = clusterState;
    this.operations = operations;
    this.requests = requests;
    this.env = {
      etagKey: operations.digestKey,
      nowMs: () => step.nowMs,
      replicas: () => operations.ring.topology.replicas,
      isAllOnOwners: () => isAllOnOwners(operations.ring.topology, (node) => clusterState.statusOf(node)),
    };
  }

  begin(request: Traceable<ClientRequest>): void {
    const failure = this.requests.open(request, request.quorum, writeBytesOf(request));
    if (failure !== undefined) this.respond(request, { kind: 'failed', failure });
    else if (request.kind === 'get') this.get(request);
    else if (request.kind === 'write' && this.isForeign(request.context))
      this.run({ ...request, context: withoutEpoch(request.context) });
    else this.run(request);
  }

  private get(request: GetRequest): void {
    const get = this.isForeign(request.atLeast)
      ? { ...request, atLeast: withoutEpoch(request.atLeast) }
      : request;
    this.requests.read(get, this.step.nowMs + get.quorum.timeoutMs, (result) => this.respond(get, result));
  }

  /** Whether another generation of the cluster issued the context. Its epoch then says nothing about reap rounds here. */
  private isForeign(context: Context | undefined): boolean {
    return context !== undefined && context.generation !== this.clusterState.ring?.topology.generation;
  }

  private run(request: ActiveWrite['request']): void {
    this.resume({ request, flow: flowOf(this.env, request), mayHaveDuplicateAttempt: false }, undefined);
  }

  /** Gives a flow the result of its last action, and starts its next one. */
  private resume(active: ActiveWrite, result: ActionResults[keyof ActionResults] | Failed | undefined): void {
    const { request, flow, mayHaveDuplicateAttempt } = active;
    const { done, value } = result instanceof Failed ? flow.throw(result) : flow.next(result);
    if (done === true)
      this.respond(request, mayHaveDuplicateAttempt ? { ...value, mayHaveDuplicateAttempt } : value);
    else if (value.kind === 'write') this.write(active, value);
    else this.read(active, value);
  }

  private read(active: ActiveWrite, { quorum, atMs, atLeast, deadlineMs }: ReadAction): void {
    const {
      id,
      key,
      isExplained = false,
      isTraced = false,
      traceBuffer,
      isInternal = false,
    } = active.request;
    this.requests.read(
      { kind: 'get', id, key, quorum, isExplained, isTraced, traceBuffer, isInternal, atMs, atLeast },
      deadlineMs,
      (result) => this.resume(active, result.kind === 'failed' ? new Failed(result.failure) : result),
    );
  }

  private write(
    active: ActiveWrite,
    { quorum, write, context, found, isTouch, deadlineMs }: WriteAction,
  ): void {
    const { requests } = this;
    const { request } = active;
    const { key } = request;
    const subject = { does: 'write' as const, key, quorum };
    const operation = new WriteOperation({
      id: this.step.nextId(),
      key,
      quorum,
      write,
      context,
      found,
      isTouch,
      foundEpoch: this.clusterState.ring?.topology.epoch,
      deadlineMs,
      tracedFor: tracedFor(request),
      done: (_, result) => {
        requests.recordResult(
          request,
          operation,
          subject,
          result.kind === 'failed' ? result.failure.code : 'met',
        );
        if (operation.mayHaveDuplicateAttempt && !write.keyed) active.mayHaveDuplicateAttempt = true;
        if (result.kind === 'written') this.resume(active, result);
        else this.resume(active, new Failed(result.failure, operation.needsNewRead ? found : undefined));
      },
    });
    // Admit by row size where that is the real cost: any write rewrites a heavy row, and a lead answers a
    // truncated context with the whole row.
    const { largeKeys } = this.operations;
    const rowBytes = largeKeys.isHeavy(key) || isTruncated(context) ? (largeKeys.bytesOf(key) ?? 0) : 0;
    const bytes = Math.max(
      write.body.length + key.length,
      rowBytes,
      found === undefined ? 0 : bodyBytesOf(found),
    );
    const start = (onFinish: () => void) => requests.start(operation, subject, onFinish, request.traceBuffer);
    const refuse = () =>
      this.resume(active, new Failed(requests.overloaded(found === undefined ? 'none' : 'unknown')));
    requests.reserve({ bytes, deadlineMs, start, refuse }, requests.admission.isExempt(request.id));
  }

  private respond({ id }: ClientRequest, response: ClientResponse): void {
    const reports = this.requests.close(id);
    this.step.respond(id, reports === undefined ? response : { ...response, reports });
  }
}

function withoutEpoch(context: Context | undefined): Context | undefined {
  return context && { ...context, epoch: undefined };
}

function writeBytesOf(request: ClientRequest): number | undefined {
  if (request.kind === 'get') return undefined;
  return request.kind === 'write' ? request.write.body.length + request.key.length : 0;
}

function bodyBytesOf({ state }: ReadResult): number {
  return state.siblings.reduce((sum, { body }) => sum + body.length, 0);
}
