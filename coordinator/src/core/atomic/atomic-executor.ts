import { isAtomicKey } from '@circlet/shared/atomic/key.ts';
import { hasExpired, hasPendingClaim, registerOf, valueOf } from '@circlet/shared/atomic/register.ts';
import { revisionNumber } from '@circlet/shared/atomic/revision.ts';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import type { ProposeReply } from '@circlet/shared/protocol/coordinator-node/atomic.ts';
import { addressOf, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { TIMEOUT_MS_DEFAULT } from '@circlet/shared/protocol/limits.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Failure, GetRequest, Quorum } from '../client.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import { majorityOfOwners } from '../request/quorum.ts';
import type { ActiveRequests } from '../request/active-requests.ts';
import type { Traceable } from '../rpc/trace-buffer.ts';
import type { Operations } from '../rpc/operations.ts';
import type { Step } from '../step.ts';
import { bytesOf, ConsensusRun, type RunEnv, type StepRun } from './consensus-run.ts';
import type { ConsensusResult } from './consensus.ts';
import type { AtomicRequest, AtomicResult, AtomicValue } from './contract.ts';
import { clockFor } from './expiry-clock.ts';
import { KnownLeads } from './known-leads.ts';
import { Lanes } from './lanes.ts';
import {
  decodeVerdict,
  failed,
  liveValue,
  type RegisterRead,
  resultOfRead,
  resultOfVerdict,
  type Unavailable,
  type Voted,
} from './results.ts';

/** N until a topology is known. It appears only in the failure that says so. */
const DEFAULT_REPLICAS = 3;

/** `after` is undefined unless a majority has answered. */
type Done = (result: AtomicResult, after: RegisterRead | undefined) => void;
type OnRead = (read: RegisterRead | Unavailable) => void;

/** Takes over when a request finds that a transaction holds its key. */
export interface IntentHandler {
  /** Finds out which value a get must return. */
  resolve(request: AtomicRequest, deadlineMs: number, read: RegisterRead, done: OnRead): void;
  /** Waits until a blocked write can try again. */
  waitFor(
    request: AtomicRequest,
    deadlineMs: number,
    blocked: Voted,
    done: (failure: Failure | undefined) => void,
  ): void;
}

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
  readonly lanes = new Lanes();
  private readonly step: Step;
  private readonly clusterState: ClusterState;
  private readonly operations: Operations;
  private readonly requests: ActiveRequests;
  private readonly intents: () => IntentHandler;
  private readonly runEnv: RunEnv;

  constructor(
    step: Step,
    clusterState: ClusterState,
    operations: Operations,
    requests: ActiveRequests,
    intents: () => IntentHandler,
  ) {
    this.step = step;
    this.clusterState = clusterState;
    this.operations = operations;
    this.requests = requests;
    this.intents = intents;
    this.runEnv = {
      operations,
      requests,
      lanes: this.lanes,
      knownLeads: new KnownLeads(),
      waitForIntent: ({ request, deadlineMs }, reply, done) => {
        const blocked = this.decode(request, reply, false);
        if (blocked.kind === 'failed') done(blocked.failure);
        else intents().waitFor(request, deadlineMs, blocked, done);
      },
    };
  }

  begin(request: AtomicRequest): void {
    const { action } = request;
    const quorum = this.quorumFor(request);
    const refusal = this.requests.open(request, quorum, action.kind === 'get' ? undefined : bytesOf(request));
    if (refusal !== undefined) this.respond(request, failed(refusal));
    else this.run(request, (result) => this.respond(request, result));
  }

  /** Runs a get for a watch, outside the limit on requests. */
  get(request: AtomicRequest, done: Done): void {
    this.run(request, done);
  }

  /** Counts a request that will write as active, or returns why it is refused. */
  admitWrite(id: number): Failure | undefined {
    return this.requests.open({ id }, this.quorumFor({ timeoutMs: TIMEOUT_MS_DEFAULT }), 0);
  }

  /** Runs an operation of a lock, whose requests were admitted before. */
  runForLock(request: AtomicRequest, done: (outcome: AtomicOutcome) => void): void {
    this.run(request, (result, after) => {
      this.requests.close(request.id);
      const isDecided = result.kind !== 'failed' || result.failure.code === 'precondition_failed';
      const value = isDecided ? after?.value : undefined;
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

  private run(request: AtomicRequest, done: Done): void {
    const deadlineMs = this.step.nowMs + request.timeoutMs;
    if (request.action.kind !== 'get') {
      this.propose(request, deadlineMs, undefined, (voted) => {
        if (voted.kind === 'failed') done(voted, undefined);
        else done(this.resultOf(request, voted), voted);
      });
      return;
    }
    const onRead: OnRead = (read) => {
      if (read.kind === 'failed') done(read, undefined);
      else if (read.value.intent === undefined) done(resultOfRead(read.value), read);
      else this.intents().resolve(request, deadlineMs, read, onRead);
    };
    this.readRegister(request, deadlineMs, onRead);
  }

  /** Reads a key linearizably. The value may have an intent. */
  readRegister(request: AtomicRequest, deadlineMs: number, done: OnRead): void {
    if (this.isMoving(request)) this.propose(request, deadlineMs, undefined, done);
    else this.read(request, this.quorumFor(request), deadlineMs, done);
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

  private read(request: AtomicRequest, quorum: Quorum, deadlineMs: number, done: OnRead): void {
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
      if (result === undefined) this.propose(request, deadlineMs, undefined, done);
      else done(result);
    });
  }

  /**
   * Returns the result of a get if a majority of the owners have one state, which shows that its value was chosen
   * (rule 28). That does not follow under a claim, because the value may have been copied there after the promise.
   */
  private resultIfSettled(
    request: AtomicRequest,
    agreed: KeyState | undefined,
  ): RegisterRead | Unavailable | undefined {
    // The read may have restarted in an epoch in which a move began.
    if (agreed === undefined || this.isMoving(request)) return undefined;
    const { ring } = this.operations;
    try {
      const register = registerOf(agreed, ring.topology.generation);
      if (hasPendingClaim(register)) return undefined;
      const value = valueOf(register);
      const read = { kind: 'chosen' as const, value, state: agreed };
      return hasExpired(value, clockFor(ring, request.atMs)) ? undefined : read;
    } catch (error) {
      return this.unreadable(error, request);
    }
  }

  /** Runs the request's operation, or else a step of a transaction, through the key's lead. */
  propose(
    request: AtomicRequest,
    deadlineMs: number,
    step: StepRun | undefined,
    finish: (result: Voted | Unavailable) => void,
  ): void {
    const done = (result: ConsensusResult): void =>
      finish(result.kind === 'failed' ? result : this.decode(request, result.reply, result.isReplay));
    const quorum = this.quorumFor(request);
    new ConsensusRun(this.runEnv, {
      id: this.step.nextId(),
      request,
      quorum,
      deadlineMs,
      step,
      done,
    }).begin();
  }

  private decode(request: AtomicRequest, reply: ProposeReply, isReplay: boolean): Voted | Unavailable {
    try {
      return decodeVerdict(reply, isReplay, this.operations.ring.topology.generation);
    } catch (error) {
      return this.unreadable(error, request);
    }
  }

  private resultOf(request: AtomicRequest, voted: Voted): AtomicResult {
    try {
      return resultOfVerdict(voted, request.action.kind);
    } catch (error) {
      return this.unreadable(error, request);
    }
  }

  private unreadable(error: unknown, { action }: AtomicRequest): Unavailable {
    if (!(error instanceof DecodeError)) throw error;
    this.step.log('alarm', 'value_damaged', { error: error.message });
    return {
      kind: 'failed',
      failure: { code: 'internal', outcome: action.kind === 'get' ? undefined : 'unknown' },
    };
  }

  private respond({ id }: AtomicRequest, result: AtomicResult): void {
    const reports = this.requests.close(id);
    this.step.respond(
      id,
      reports === undefined ? { kind: 'atomic', result } : { kind: 'atomic', result, reports },
    );
  }
}
