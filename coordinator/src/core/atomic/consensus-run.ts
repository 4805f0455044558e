import { must } from '@circlet/shared/assert.ts';
import type { ProposeReply } from '@circlet/shared/protocol/coordinator-node/atomic.ts';
import { SMALL_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { positionOf } from '@circlet/shared/ring/position.ts';
import { callback, caught, Failed, type Flow } from '../flow/flow.ts';
import type { ActiveRequests } from '../request/active-requests.ts';
import { tracedFor } from '../request/origin.ts';
import { majorityOfOwners } from '../request/quorum.ts';
import type { Command } from '../rpc/operation.ts';
import type { Operations } from '../rpc/operations.ts';
import type { OperationSubject, StepLabel } from '../rpc/report.ts';
import type { CoordinatorCycle } from '../cycle.ts';
import { endsTransaction, isRead } from './command.ts';
import { type Chosen, ConsensusOperation, type ConsensusReport, type Suspension } from './consensus.ts';
import type { KnownLeads } from './known-leads.ts';
import type { Scope } from './scope.ts';

/** What the runs of one coordinator share. */
export interface ConsensusEnv {
  readonly cycle: CoordinatorCycle;
  readonly operations: Operations;
  readonly requests: ActiveRequests;
  readonly knownLeads: KnownLeads;
}

/** Runs one {@link ConsensusOperation} as a flow, and gives it the memory that it needs. */
export class ConsensusRun {
  private readonly env: ConsensusEnv;
  private readonly scope: Scope;
  private readonly command: Command;
  private readonly operation: ConsensusOperation;
  private readonly subject: OperationSubject;
  private hasBegun = false;
  private release: (() => void) | undefined;
  private resumeFlow: ((result: Chosen | Suspension | Failed) => void) | undefined;

  constructor(env: ConsensusEnv, scope: Scope, command: Command, label: StepLabel | undefined) {
    const { key } = command;
    const quorum = majorityOfOwners(env.operations.ring.topology.replicas, scope.timeoutMs);
    this.env = env;
    this.scope = scope;
    this.command = command;
    this.subject = { does: isRead(command) ? 'read' : 'write', key, quorum, step: label };
    this.operation = new ConsensusOperation({
      id: env.cycle.nextId(),
      key,
      position: positionOf(key),
      command,
      quorum,
      deadlineMs: scope.deadlineMs,
      // A transaction looks for its client between its steps, because those that end it must go through.
      client: isRead(command) || command.step !== undefined ? undefined : scope.client,
      knownLeads: env.knownLeads,
      tracedFor: tracedFor(scope.origin),
      report: (report) => this.onReport(report),
    });
  }

  /**
   * One operation lasts through all waits, because it alone knows which of its proposals may still arrive. A new one would
   * report "nothing was written" while a lead is about to apply the first.
   */
  *decide(waitForIntent: (blocked: ProposeReply) => Flow<void>): Flow<Chosen> {
    let report = yield* this.proceed();
    while (report.kind !== 'chosen') {
      const waited = report.kind === 'blocked' ? yield* caught(waitForIntent(report.reply)) : undefined;
      report = yield* waited instanceof Failed ? this.giveUp(waited) : this.proceed();
    }
    return report;
  }

  /** Begins or resumes the operation once there is memory. Every replica is sent the whole row, however small the command. */
  private proceed(): Flow<Chosen | Suspension> {
    const { command, operation } = this;
    const { operations, requests } = this.env;
    const rowBytes = operations.largeKeys.bytesOf(command.key);
    const own = command.key.length + command.payload.length;
    const reservation = {
      bytes: command.action === 'put' ? Math.max(own, rowBytes ?? 0) : own + (rowBytes ?? 0),
      deadlineMs: this.scope.deadlineMs,
      start: (release: () => void) => this.onReserved(rowBytes, release),
      refuse: () => operation.refuse(operations),
    };
    return this.nextReport(() => requests.reserve(this.scope.origin, reservation, endsTransaction(command)));
  }

  private giveUp({ failure }: Failed): Flow<Chosen | Suspension> {
    return this.nextReport(() => this.operation.giveUp(this.env.operations, failure));
  }

  private nextReport(cause: () => void): Flow<Chosen | Suspension> {
    return callback<Chosen | Suspension>((done) => {
      this.resumeFlow = done;
      cause();
    });
  }

  private onReserved(rowBytes: number | undefined, release: () => void): void {
    const { operation, env, hasBegun } = this;
    this.release = release;
    this.hasBegun = true;
    // Leave room for growth, as a read does.
    if (rowBytes !== undefined) operation.allowance = 2 * rowBytes;
    if (hasBegun) operation.resume(env.operations);
    else env.requests.start(this.scope.origin, operation, this.subject, () => this.releaseMemory());
  }

  private onReport(report: ConsensusReport): void {
    const { operation, subject } = this;
    const { operations, requests } = this.env;
    const resumeFlow = must(this.resumeFlow, 'a suspended operation reports nothing');
    this.resumeFlow = undefined;
    if (report.kind === 'oversize') operations.largeKeys.learn(subject.key, report.bytes);
    if (report.kind === 'chosen' && operation.allowance !== undefined)
      requests.correctSizeEstimate(subject.key, operation.allowance / 2, report.reply.state.length);
    // Otherwise the apply would first be told the size of the updates, and the next group's hold would overtake it.
    if (
      report.kind === 'chosen' &&
      this.command.updates !== undefined &&
      report.reply.state.length > SMALL_BYTES_MAX
    )
      operations.largeKeys.learn(subject.key, report.reply.state.length);
    if (report.kind === 'oversize' || report.kind === 'blocked') this.releaseMemory();
    else if (this.hasBegun) {
      const code = report.kind === 'chosen' ? 'met' : report.failure.code;
      requests.recordResult(this.scope.origin, operation, subject, code);
    }
    resumeFlow(report.kind === 'failed' ? new Failed(report.failure) : report);
  }

  private releaseMemory(): void {
    const { release } = this;
    this.release = undefined;
    release?.();
  }
}
