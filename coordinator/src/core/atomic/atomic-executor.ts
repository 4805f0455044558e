import { isAtomicKey } from '@circlet/shared/atomic/key.ts';
import { hasExpired, hasPendingClaim, registerOf, valueOf } from '@circlet/shared/atomic/register.ts';
import { revisionNumber } from '@circlet/shared/atomic/revision.ts';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { decodeState } from '@circlet/shared/causality/state-codec.ts';
import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import { addressOf, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { TIMEOUT_MS_DEFAULT } from '@circlet/shared/protocol/limits.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Failure, GetRequest, Outcome, Quorum } from '../client.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import { majorityOfOwners } from '../request/quorum.ts';
import type { ActiveRequests } from '../request/active-requests.ts';
import type { Traceable } from '../rpc/trace-buffer.ts';
import type { Operations } from '../rpc/operations.ts';
import type { Step } from '../step.ts';
import { bytesOf, ConsensusRun, type RunEnv } from './consensus-run.ts';
import type { ConsensusResult } from './consensus.ts';
import type { AtomicRequest, AtomicResult, AtomicValue } from './contract.ts';
import { clockFor } from './expiry-clock.ts';
import { KnownLeads } from './known-leads.ts';
import { Lanes } from './lanes.ts';
import { failed, liveValue, resultOfRead, resultOfVerdict } from './results.ts';

/** N until a topology is known. It appears only in the failure that says so. */
const DEFAULT_REPLICAS = 3;

/** `stateOf` returns the state that a successful result was taken from. */
type Done = (result: AtomicResult, stateOf: () => KeyState | undefined) => void;

export interface AtomicOutcome {
  readonly result: AtomicResult;
  /** What the key held after the operation. Undefined after a failure, unless that was a refused condition. */
  readonly after: { readonly value: AtomicValue | undefined; readonly revision: bigint } | undefined;
}

/**
 * Runs requests for atomic keys, within the same limits as the requests for ordinary keys:
 *
 *    get                          a strict read; if that does not settle it, consensus
 *    put, delete, patch, touch    consensus
 */
export class AtomicExecutor {
  private readonly step: Step;
  private readonly clusterState: ClusterState;
  private readonly operations: Operations;
  private readonly requests: ActiveRequests;
  private readonly runEnv: RunEnv;

  constructor(step: Step, clusterState: ClusterState, operations: Operations, requests: ActiveRequests) {
    this.step = step;
    this.clusterState = clusterState;
    this.operations = operations;
    this.requests = requests;
    this.runEnv = { operations, requests, lanes: new Lanes(), knownLeads: new KnownLeads() };
  }

  begin(request: AtomicRequest): void {
    const { action } = request;
    const quorum = this.quorumFor(request);
    const refusal = this.requests.open(request, quorum, action.kind === 'get' ? undefined : bytesOf(request));
    if (refusal !== undefined) this.respond(request, failed(refusal));
    else this.run(request, quorum, (result) => this.respond(request, result));
  }

  /** Runs a get for a watch, outside the limit on requests. */
  get(request: AtomicRequest, done: (result: AtomicResult, state: KeyState | undefined) => void): void {
    this.run(request, this.quorumFor(request), (result, stateOf) =>
      done(result, result.kind === 'failed' ? undefined : stateOf()),
    );
  }

  /** Counts a request that will write as active, or returns why it is refused. */
  admitWrite(id: number): Failure | undefined {
    return this.requests.open({ id }, this.quorumFor({ timeoutMs: TIMEOUT_MS_DEFAULT }), 0);
  }

  /** Runs an operation of a lock, whose requests were admitted before. */
  runForLock(request: AtomicRequest, done: (outcome: AtomicOutcome) => void): void {
    this.run(request, this.quorumFor(request), (result, stateOf) => {
      this.requests.close(request.id);
      const isDecided = result.kind !== 'failed' || result.failure.code === 'precondition_failed';
      const state = isDecided ? stateOf() : undefined;
      const value = state && valueOf(registerOf(state, this.operations.ring.topology.generation));
      done({ result, after: value && { value: liveValue(value), revision: revisionNumber(value.revision) } });
    });
  }

  /** Gets keys that a node has found expired, which deletes their values (rule 41). */
  sweep(from: FrameHeader, { id, expiredMs, keys }: MessageOf<'sweepAtomic'>): void {
    if (from.topology !== this.clusterState.ring?.digest || !keys.every(isAtomicKey)) return;
    const differing: number[] = [];
    let left = keys.length;
    for (const [i, key] of keys.entries()) {
      // The ids of clients' requests are positive.
      const request = { id: -this.step.nextId(), key, atMs: expiredMs, timeoutMs: TIMEOUT_MS_DEFAULT };
      this.get({ ...request, action: { kind: 'get' } }, (result) => {
        this.requests.close(request.id);
        if (result.kind === 'failed') differing.push(i);
        left--;
        if (left === 0) this.step.send(addressOf(from), { kind: 'sweepAck', id, differing });
      });
    }
  }

  private quorumFor({ timeoutMs }: Pick<AtomicRequest, 'timeoutMs'>): Quorum {
    return majorityOfOwners(this.clusterState.ring?.topology.replicas ?? DEFAULT_REPLICAS, timeoutMs);
  }

  private run(request: AtomicRequest, quorum: Quorum, done: Done): void {
    const deadlineMs = this.step.nowMs + request.timeoutMs;
    if (request.action.kind === 'get' && !this.isMoving(request))
      this.read(request, quorum, deadlineMs, done);
    else this.runConsensus(request, quorum, deadlineMs, done);
  }

  /**
   * A read asks only a majority of the owners. That is too few if a slot moves, which has voted only when both of its
   * nodes have (rule 28), or if N changes (rule 38).
   */
  private isMoving({ key }: AtomicRequest): boolean {
    const { ring } = this.operations;
    if (!ring.isMoving) return false;
    if (ring.resize !== undefined) return true;
    const { transitionReplicas } = this.operations.preferences(vnodeOf(positionOf(key), ring.vnodes));
    return transitionReplicas.some((name) => name !== undefined);
  }

  private read(request: AtomicRequest, quorum: Quorum, deadlineMs: number, done: Done): void {
    const { id, key, atMs, isExplained = false, isTraced = false, traceBuffer } = request;
    // The fields are in the order of an ordinary get, so that both have one shape.
    const get: Traceable<GetRequest> = {
      kind: 'get',
      id,
      key,
      quorum,
      isExplained,
      isTraced,
      traceBuffer,
      isInternal: false,
      atMs,
      atLeast: undefined,
    };
    this.requests.read(get, deadlineMs, (read) => {
      const result = read.kind === 'failed' ? read : this.resultIfSettled(request, read.read.agreed);
      if (result === undefined) this.runConsensus(request, quorum, deadlineMs, done);
      else done(result, () => (read.kind === 'read' ? read.read.agreed : undefined));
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

  private runConsensus(request: AtomicRequest, quorum: Quorum, deadlineMs: number, finish: Done): void {
    const done = (result: ConsensusResult): void =>
      finish(this.resultOf(request, result), () =>
        result.kind === 'failed' ? undefined : decodeState(result.reply.state),
      );
    new ConsensusRun(this.runEnv, { id: this.step.nextId(), request, quorum, deadlineMs, done }).begin();
  }

  private resultOf({ action }: AtomicRequest, result: ConsensusResult): AtomicResult {
    if (result.kind === 'failed') return result;
    try {
      return resultOfVerdict(result, action.kind, this.operations.ring.topology.generation);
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
