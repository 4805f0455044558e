import type { ProposeReply } from '@circlet/shared/protocol/coordinator-node/atomic.ts';
import { positionOf, prefixOf } from '@circlet/shared/ring/position.ts';
import type { Failure, Quorum } from '../client.ts';
import type { ActiveRequests } from '../request/active-requests.ts';
import type { Command } from '../rpc/operation.ts';
import type { Operations } from '../rpc/operations.ts';
import type { OperationSubject, StepLabel } from '../rpc/report.ts';
import { commandOf, endsTransaction } from './command.ts';
import { ConsensusOperation, type ConsensusResult } from './consensus.ts';
import type { AtomicRequest } from './contract.ts';
import type { KnownLeads } from './known-leads.ts';
import type { Lanes } from './lanes.ts';

/** What the runs of one coordinator share. */
export interface RunEnv {
  readonly operations: Operations;
  readonly requests: ActiveRequests;
  readonly lanes: Lanes;
  readonly knownLeads: KnownLeads;
  /** Waits until the intent that has blocked a write is gone. */
  waitForIntent(run: RunOptions, reply: ProposeReply, done: (failure: Failure | undefined) => void): void;
}

/** A step of a transaction, which brings its own command. */
export interface StepRun {
  readonly command: Command;
  readonly label: StepLabel | undefined;
}

export interface RunOptions {
  readonly id: number;
  readonly request: AtomicRequest;
  readonly quorum: Quorum;
  readonly deadlineMs: number;
  readonly step: StepRun | undefined;
  readonly done: (result: ConsensusResult) => void;
}

/**
 * Gives one {@link ConsensusOperation} the lane and the memory that it needs, and takes them back.
 *
 *    queued --memory reserved--> running --all have voted, or it failed--> over
 *                                 ^   \--the row is larger than expected, or has an intent--> waiting
 *                                 \------------------------memory reserved--------------------/
 */
export class ConsensusRun {
  private phase: 'queued' | 'running' | 'waiting' | 'over' = 'queued';
  private readonly env: RunEnv;
  private readonly options: RunOptions;
  private readonly operation: ConsensusOperation;
  private readonly subject: OperationSubject;
  private readonly prefix: number;
  /** Undefined for a get, and for a write whose Idempotency-Key identifies its writer. */
  private readonly lane: number | undefined;
  private release: (() => void) | undefined;

  constructor(env: RunEnv, options: RunOptions) {
    const { id, request, quorum, deadlineMs, step } = options;
    const { key, action } = request;
    const position = positionOf(key);
    this.env = env;
    this.options = options;
    this.subject = { does: action.kind === 'get' ? 'read' : 'write', key, quorum, step: step?.label };
    this.prefix = prefixOf(position);
    const needsLane = action.kind !== 'get' && action.identity === undefined && step === undefined;
    this.lane = needsLane ? env.lanes.take(this.prefix) : undefined;
    this.operation = new ConsensusOperation({
      id,
      key,
      position,
      command: step?.command ?? commandOf(request, this.lane ?? 0, id),
      quorum,
      deadlineMs,
      knownLeads: env.knownLeads,
      tracedFor: request.isTraced === true ? request.id : undefined,
      onOversize: (bytes) => this.grow(bytes),
      onBlocked: (reply) => this.waitForIntent(reply),
      done: (result) => this.answer(result),
    });
  }

  begin(): void {
    this.reserve(this.env.operations.largeKeys.bytesOf(this.subject.key));
  }

  private grow(rowBytes: number): void {
    this.phase = 'waiting';
    this.env.operations.largeKeys.learn(this.subject.key, rowBytes);
    this.releaseMemory();
    this.reserve(rowBytes);
  }

  /** The write keeps its lane and its number, so that an earlier proposal that arrives late still counts once. */
  private waitForIntent(reply: ProposeReply): void {
    this.phase = 'waiting';
    this.releaseMemory();
    this.env.waitForIntent(this.options, reply, (failure) => {
      if (this.phase === 'over') return;
      if (failure === undefined) this.begin();
      else this.operation.giveUp(this.env.operations, failure);
    });
  }

  /** Every replica is sent the whole row, however small the operation. */
  private reserve(rowBytes: number | undefined): void {
    const { request, deadlineMs, step } = this.options;
    const own = bytesOf(request);
    this.env.requests.reserve(
      {
        bytes: request.action.kind === 'put' ? Math.max(own, rowBytes ?? 0) : own + (rowBytes ?? 0),
        deadlineMs,
        start: (release) => this.onReserved(rowBytes, release),
        refuse: () => this.operation.refuse(this.env.operations),
      },
      step !== undefined && endsTransaction(step.command),
    );
  }

  private onReserved(rowBytes: number | undefined, release: () => void): void {
    const { phase, operation, env } = this;
    if (phase === 'over') {
      release();
      return;
    }
    this.phase = 'running';
    this.release = release;
    // Leave room for growth, as a read does.
    if (rowBytes !== undefined) operation.allowance = 2 * rowBytes;
    if (phase === 'queued')
      env.requests.start(operation, this.subject, () => this.end(), this.options.request.traceBuffer);
    else operation.resume(env.operations);
  }

  private answer(result: ConsensusResult): void {
    const { operation, subject } = this;
    const { lanes, requests } = this.env;
    if (this.lane !== undefined) lanes.release(this.prefix, this.lane);
    if (result.kind === 'chosen' && operation.allowance !== undefined)
      requests.correctSizeEstimate(subject.key, operation.allowance / 2, result.reply.state.length);
    const code = result.kind === 'chosen' ? 'met' : result.failure.code;
    if (this.phase !== 'queued') requests.recordResult(this.options.request, operation, subject, code);
    this.options.done(result);
  }

  private end(): void {
    this.phase = 'over';
    this.releaseMemory();
  }

  private releaseMemory(): void {
    const { release } = this;
    this.release = undefined;
    release?.();
  }
}

export function bytesOf({ key, action }: AtomicRequest): number {
  if (action.kind === 'put') return key.length + action.body.length;
  return key.length + (action.kind === 'patch' ? action.patch.length : 0);
}
