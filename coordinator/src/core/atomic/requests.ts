import { hasExpired, hasPendingClaim, registerOf, valueOf } from '@circlet/shared/atomic/register.ts';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import { positionOf, prefixOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { GetRequest, Outcome, Quorum } from '../client.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import type { Requests } from '../request/requests.ts';
import type { Operations } from '../rpc/operations.ts';
import type { Step } from '../step.ts';
import { commandOf } from './command.ts';
import { ConsensusOperation, type ConsensusResult } from './consensus.ts';
import type { AtomicRequest, AtomicResult } from './contract.ts';
import { clockFor } from './expiry-clock.ts';
import { Holders } from './holders.ts';
import { Lanes } from './lanes.ts';
import { failed, resultOfRead, resultOfVerdict } from './results.ts';

/** N until a topology is known. It appears only in the failure that says so. */
const DEFAULT_REPLICAS = 3;

/**
 * Runs requests for atomic keys, within the same limits as ordinary {@link Requests}:
 *
 *    get                   a strict read; if that does not settle it, consensus
 *    put, delete, patch    consensus
 */
export class ConsensusRequests {
  private readonly step: Step;
  private readonly clusterState: ClusterState;
  private readonly operations: Operations;
  private readonly requests: Requests;
  private readonly lanes = new Lanes();
  private readonly holders = new Holders();

  constructor(step: Step, clusterState: ClusterState, operations: Operations, requests: Requests) {
    this.step = step;
    this.clusterState = clusterState;
    this.operations = operations;
    this.requests = requests;
  }

  begin(request: AtomicRequest): void {
    const { id, action, timeoutMs } = request;
    const w = Math.floor((this.clusterState.ring?.topology.replicas ?? DEFAULT_REPLICAS) / 2) + 1;
    const quorum = { r: w, rIsExplicit: true, w, pr: w, pw: w, sloppy: false, timeoutMs };
    const deadlineMs = this.step.nowMs + timeoutMs;
    const refusal = this.requests.open(id, quorum, action.kind === 'get' ? undefined : bytesOf(request));
    if (refusal !== undefined) this.respond(request, failed(refusal));
    else if (action.kind === 'get' && !this.isMoving(request)) this.read(request, quorum, deadlineMs);
    else this.runConsensus(request, quorum, deadlineMs);
  }

  /** A read asks only the owners, but a moving slot has voted only when both of its nodes have (rule 28). */
  private isMoving({ key }: AtomicRequest): boolean {
    const { ring } = this.operations;
    if (!ring.isMoving) return false;
    const { transitionReplicas } = this.operations.preferences(vnodeOf(positionOf(key), ring.vnodes));
    return transitionReplicas.some((name) => name !== undefined);
  }

  private read(request: AtomicRequest, quorum: Quorum, deadlineMs: number): void {
    const { id, key, atMs, isExplained = false, isTraced = false } = request;
    // The fields are in the order of an ordinary get, so that both have one shape.
    const get: GetRequest = {
      kind: 'get',
      id,
      key,
      quorum,
      isExplained,
      isTraced,
      isInternal: false,
      atMs,
      atLeast: undefined,
    };
    this.requests.read(get, undefined, deadlineMs, (read) => {
      const result = read.kind === 'failed' ? read : this.resultIfSettled(request, read.agreed);
      if (result === undefined) this.runConsensus(request, quorum, deadlineMs);
      else this.respond(request, result);
    });
  }

  /**
   * Returns the result of a get if a majority of the owners have one state, which shows that its value was chosen
   * (rule 28). That does not follow under a claim, because the value may have been copied there after the promise.
   */
  private resultIfSettled(request: AtomicRequest, agreed: KeyState | undefined): AtomicResult | undefined {
    // The read may have restarted in an epoch in which a move began.
    if (agreed === undefined || this.isMoving(request)) return undefined;
    const { ring } = this.operations;
    try {
      const register = registerOf(agreed, ring.topology.generation);
      if (hasPendingClaim(register)) return undefined;
      const value = valueOf(register);
      return hasExpired(value, clockFor(ring, request.atMs)) ? undefined : resultOfRead(value);
    } catch (error) {
      return this.unreadable(error, undefined);
    }
  }

  private runConsensus(request: AtomicRequest, quorum: Quorum, deadlineMs: number): void {
    const { key, action } = request;
    const { operations, requests } = this;
    const id = this.step.nextId();
    const position = positionOf(key);
    const needsLane = action.kind !== 'get' && action.identity === undefined;
    const lane = needsLane ? this.lanes.take(prefixOf(position)) : 0;
    const subject = { does: action.kind === 'get' ? ('read' as const) : ('write' as const), key, quorum };
    let release: (() => void) | undefined;
    let isBegun = false;
    let isOver = false;
    const releaseMemory = (): void => {
      const held = release;
      release = undefined;
      held?.();
    };
    const onFinish = (): void => {
      isOver = true;
      releaseMemory();
    };
    // Every replica is sent the whole row, however small the operation.
    const admit = (rowBytes: number | undefined): void => {
      releaseMemory();
      const start = (onRelease: () => void): void => {
        release = onRelease;
        // Leave room for growth, as a read does.
        if (rowBytes !== undefined) operation.allowance = 2 * rowBytes;
        if (isOver) {
          releaseMemory();
        } else if (isBegun) {
          operation.resume(operations);
        } else {
          isBegun = true;
          requests.start(operation, subject, onFinish);
        }
      };
      const bytes =
        action.kind === 'put'
          ? Math.max(bytesOf(request), rowBytes ?? 0)
          : bytesOf(request) + (rowBytes ?? 0);
      requests.reserve({ bytes, deadlineMs, start, refuse: () => operation.refuse(operations) });
    };
    const operation: ConsensusOperation = new ConsensusOperation({
      id,
      key,
      position,
      command: commandOf(request, lane, id),
      quorum,
      deadlineMs,
      holders: this.holders,
      tracedFor: request.isTraced === true ? request.id : undefined,
      onOversize: (bytes) => {
        operations.largeKeys.learn(key, bytes);
        admit(bytes);
      },
      done: (result) => {
        if (needsLane) this.lanes.release(prefixOf(position), lane);
        if (result.kind === 'chosen' && operation.allowance !== undefined)
          requests.correctSizeEstimate(key, operation.allowance / 2, result.reply.state.length);
        if (isBegun)
          requests.recordResult(
            request,
            operation,
            subject,
            result.kind === 'chosen' ? 'met' : result.failure.code,
          );
        this.respond(request, this.resultOf(request, result));
      },
    });
    admit(operations.largeKeys.bytesOf(key));
  }

  private resultOf({ action }: AtomicRequest, result: ConsensusResult): AtomicResult {
    if (result.kind === 'failed') return result;
    try {
      return resultOfVerdict(result.reply, action.kind, this.operations.ring.topology.generation);
    } catch (error) {
      return this.unreadable(error, action.kind === 'get' ? undefined : 'unknown');
    }
  }

  private unreadable(error: unknown, outcome: Outcome | undefined): AtomicResult {
    if (!(error instanceof DecodeError)) throw error;
    this.step.log('alarm', 'value_damaged', { error: error.message });
    return failed({ code: 'internal', outcome });
  }

  private respond({ id }: AtomicRequest, result: AtomicResult): void {
    const reports = this.requests.close(id);
    this.step.respond(
      id,
      reports === undefined ? { kind: 'atomic', result } : { kind: 'atomic', result, reports },
    );
  }
}

function bytesOf({ key, action }: AtomicRequest): number {
  return (
    key.length +
    (action.kind === 'put' ? action.body.length : action.kind === 'patch' ? action.patch.length : 0)
  );
}
