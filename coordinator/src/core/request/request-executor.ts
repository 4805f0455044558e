import { type Context, emptyContext, isTruncated, withoutPruned } from '@circlet/shared/causality/context.ts';
import { hasExpired, touched, touchedLike } from '@circlet/shared/causality/expiry.ts';
import { type KeyState, knowsWrite, type WriteId } from '@circlet/shared/causality/key-state.ts';
import { usedMarker } from '@circlet/shared/causality/used-ids.ts';
import { CLOCK_ERROR_MS, SMALL_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { OperationReport, ResultCode, OperationSubject } from '../rpc/report.ts';
import type { Admission } from '../admission/admission.ts';
import { type Transfer, Transfers } from '../admission/transfers.ts';
import {
  type ClientRequest,
  type Failure,
  type GetRequest,
  type Outcome,
  overloaded,
  type Quorum,
  type ReadResult,
  type TouchRequest,
  type WriteRequest,
} from '../client.ts';
import type { ClientResponse } from '../responses.ts';
import type { Operation } from '../rpc/operation.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import type { Operations } from '../rpc/operations.ts';
import { checkCondition } from './precondition.ts';
import { beforeOverwrite, fromOwners, patienceOf } from './quorum.ts';
import { ReadOperation, type ReadOperationResult } from '../read/read.ts';
import type { Step } from '../step.ts';
import { WriteOperation, type WriteOperationResult, type Written } from '../write/write.ts';
import type { TraceBuffer, Traceable } from '../rpc/trace-buffer.ts';

export interface RequestLimits {
  readonly admission: Admission;
  /**
   * Defaults to `SMALL_BYTES_MAX`. The simulator lowers it, so that its short values take the path of large
   * ones.
   */
  readonly smallBytesMax?: number | undefined;
}

/** One read for a request. It takes several operations if the row turns out to be larger than expected. */
interface PendingRead {
  readonly request: Traceable<ClientRequest>;
  readonly atLeast: Context | undefined;
  readonly deadlineMs: number;
  readonly queriesAll: boolean;
  /** Undefined if the client already has its response, and the read continues only for read repair. */
  readonly done: ((result: ReadOperationResult) => void) | undefined;
}

/** A write that a reap round has ended. It may have reached a replica, so its request can only finish it or fail as it did. */
interface InterruptedWrite {
  readonly state: KeyState;
  readonly failure: Failure;
}

/**
 * Runs each client request as a sequence of read and write operations:
 *
 *    get                                          read
 *    put, delete                                  write
 *    conditional write, delete without context    read, then write over the result
 *    replace                                      read the owners that are not down, then write over the result
 *    write that returns the value                 ..., then read a state at least as new as the write
 *    touch                                        read, then replicate the result with the new expiry
 */
export class RequestExecutor {
  readonly transfers: Transfers;
  private readonly step: Step;
  private readonly clusterState: ClusterState;
  private readonly operations: Operations;
  private readonly admission: Admission;
  private readonly smallBytesMax: number;
  /** The unanswered requests whose write may have a second dot. */
  private readonly withDuplicateAttempt = new Set<number>();
  /** The requests that read again because of a reap round. */
  private readonly interrupted = new Map<number, InterruptedWrite>();
  /** The operation reports collected so far, by request id. */
  private readonly reports = new Map<number, readonly OperationReport[]>();

  constructor(step: Step, clusterState: ClusterState, operations: Operations, limits: RequestLimits) {
    this.step = step;
    this.clusterState = clusterState;
    this.operations = operations;
    this.admission = limits.admission;
    this.smallBytesMax = limits.smallBytesMax ?? SMALL_BYTES_MAX;
    this.transfers = new Transfers(step, limits.admission);
  }

  begin(request: Traceable<ClientRequest>): void {
    const refusal = this.open(
      request,
      request.quorum,
      request.kind === 'get' ? undefined : request.kind === 'write' ? bytesOf(request) : 0,
    );
    if (refusal !== undefined) {
      this.fail(request, refusal);
      return;
    }
    const deadlineMs = this.step.nowMs + request.quorum.timeoutMs;
    if (request.kind === 'get') {
      this.get(request, deadlineMs);
      return;
    }
    if (request.kind === 'touch') {
      this.readThenTouch(request, deadlineMs);
      return;
    }
    const context = this.withoutForeignEpoch(request.context);
    const write = context === request.context ? request : { ...request, context };
    if (readsFirst(write)) this.readThenWrite(write, deadlineMs);
    else this.write(write, write.context ?? emptyContext, deadlineMs);
  }

  /**
   * Removes the epoch from a context that another cluster generation issued: it cannot be compared with this
   * generation's reap rounds.
   */
  private withoutForeignEpoch(context: Context | undefined): Context | undefined {
    const isSameGeneration = context?.generation === this.clusterState.ring?.topology.generation;
    return context === undefined || isSameGeneration ? context : { ...context, epoch: undefined };
  }

  /**
   * Counts a request as active until {@link close}, and returns the reason to refuse it before it starts, if any.
   * Nothing was sent, so a refused write never takes effect. `writeBytes` is undefined for a read.
   */
  open(
    { id, isInternal = false }: Pick<ClientRequest, 'id' | 'isInternal'>,
    quorum: Quorum,
    writeBytes: number | undefined,
  ): Failure | undefined {
    const { admission } = this;
    const outcome = writeBytes === undefined ? undefined : ('none' as const);
    if (!this.clusterState.takesRequests(patienceOf(quorum))) {
      const need = writeBytes === undefined ? quorum.r : quorum.w;
      const from = quorum.sloppy ? 'any' : 'owners';
      return { code: 'quorum_unavailable', need, got: 0, from, outcome };
    }
    const isAdmitted =
      admission.admit(id, isInternal) &&
      (admission.hasRoomForWrite(writeBytes ?? 0) || admission.isExempt(id));
    return isAdmitted ? undefined : this.overloaded(outcome);
  }

  /** Ends a request that is about to be answered, and returns its operation reports. */
  close(id: number): readonly OperationReport[] | undefined {
    this.admission.release(id);
    const reports = this.reports.get(id);
    this.reports.delete(id);
    return reports;
  }

  /** Reserves memory for a write: at once if it is small, and otherwise through `transfers`. */
  reserve(transfer: Transfer, isExempt = false): void {
    const { bytes } = transfer;
    if (bytes <= this.smallBytesMax || isExempt) {
      this.admission.smallBytes += bytes;
      transfer.start(() => (this.admission.smallBytes -= bytes));
    } else {
      this.transfers.enter(transfer, 'write');
    }
  }

  private overloaded(outcome: Outcome | undefined): Failure {
    this.step.log('debug', 'request_refused_overloaded');
    return overloaded(outcome);
  }

  private get(request: GetRequest, deadlineMs: number): void {
    const atLeast = this.withoutForeignEpoch(request.atLeast);
    this.read(request, atLeast, deadlineMs, (result) => this.respond(request, result));
  }

  /** Reads the key first, to check a condition or to find what a write without context must replace. */
  private readThenWrite(request: WriteRequest, deadlineMs: number): void {
    this.readFirst(
      request,
      quorumBefore(request, this.operations.ring.topology.replicas),
      deadlineMs,
      (read) =>
        request.replace === undefined
          ? this.writeOver(read, request, deadlineMs)
          : this.replace(read, request, deadlineMs),
    );
  }

  /** Writes over what was read. If that shows an earlier attempt, it is only brought to W replicas (rule 43). */
  private replace(read: ReadResult, request: WriteRequest, deadlineMs: number): void {
    // Without an epoch, even a fallback may lead with a truncated context, and no lead takes the marker for pruned.
    const context = { ...read.context, epoch: undefined, marker: request.replace?.marker };
    const used = usedMarker(read.state, context);
    if (used === 'replayed') {
      this.write(request, context, deadlineMs, read);
      return;
    }
    const refusal =
      used === undefined
        ? checkCondition(this.operations.digestKey, request.condition, read)
        : { code: used };
    if (refusal === undefined) this.write(request, context, deadlineMs);
    else this.fail(request, refusal);
  }

  /**
   * Fails a write whose read has used up the timeout. A write started at its deadline could be minted after it, because
   * the lead's clock is known only to a few milliseconds.
   */
  private failUnsent(request: ClientRequest): void {
    const need = request.quorum.w;
    this.fail(request, { code: 'quorum_unavailable', need, got: 0, from: 'any', outcome: 'none' });
  }

  private readFirst(
    request: WriteRequest | TouchRequest,
    readQuorum: Quorum,
    deadlineMs: number,
    write: (read: ReadResult) => void,
  ): void {
    this.read({ ...request, quorum: readQuorum }, undefined, deadlineMs, (result) => {
      if (result.kind === 'failed') {
        this.fail(request, asWriteFailure(result.failure));
      } else if (this.step.nowMs >= deadlineMs) {
        this.failUnsent(request);
      } else {
        write(result.read);
      }
    });
  }

  private readThenTouch(request: TouchRequest, deadlineMs: number): void {
    this.readFirst(request, request.quorum, deadlineMs, (read) => this.touch(request, read, deadlineMs));
  }

  /**
   * Replicates what was read, with the new expiry, as if it were a retry of one of its writes. It does so even if nothing
   * changes, because an earlier touch may have reached fewer than W replicas.
   */
  private touch(request: TouchRequest, stored: ReadResult, deadlineMs: number): void {
    const readMs = this.step.nowMs - (deadlineMs - request.quorum.timeoutMs);
    // A reap round may be removing what expired CLOCK_ERROR_MS ago, and its tombstone would win over the touch.
    const atMs = request.atMs + Math.max(0, Math.floor(readMs - CLOCK_ERROR_MS / 2));
    const read = { ...stored, atMs };
    const live = read.state.siblings.find((sibling) => !sibling.deleted && !hasExpired(sibling, atMs));
    const interrupted = this.interrupted.get(request.id);
    const state =
      interrupted === undefined
        ? touched(read.state, atMs, request.expiresAtMs, readMs, request.only)
        : touchedLike(read.state, interrupted.state, atMs);
    if (state === undefined && interrupted !== undefined) this.fail(request, interrupted.failure);
    else if (live === undefined) this.respond(request, { kind: 'read', read });
    else if (state === undefined) this.fail(request, { code: 'history_full' });
    else {
      const found = { ...read, state };
      const write = { ...live, packedTtl: undefined, keyed: true };
      const retry = {
        ...request,
        kind: 'write' as const,
        touch: request,
        write,
        context: undefined,
        condition: undefined,
        returnValue: false,
      };
      this.write(retry, read.context, deadlineMs, found, () =>
        this.respond(request, { kind: 'read', read: found }),
      );
    }
  }

  private writeOver(read: ReadResult, request: WriteRequest, deadlineMs: number): void {
    // This is a retry of a write whose response was lost. Its condition held at the time, so it is not
    // checked again.
    if (knowsWrite(read.state, request.write.writeId)) {
      const { context: sent } = request;
      const context =
        sent === undefined ? contextForRetry(read, request.write.writeId) : withoutPruned(sent, read.state);
      this.write(request, context, deadlineMs, read);
      return;
    }
    const failure = checkCondition(this.operations.digestKey, request.condition, read);
    if (failure !== undefined) {
      this.fail(request, failure);
    } else if (isBlindDelete(request) && hasNoSiblings(read)) {
      this.respond(request, { kind: 'nothing', context: read.context });
    } else {
      // Without a context of its own, the write replaces what was read. Otherwise it would only add a sibling
      // (rule 17).
      const { writeId } = request.write;
      const respond = (context: Context) =>
        this.respond(request, { kind: 'written', context, writeId, deleted: read });
      this.write(
        request,
        request.context ?? read.context,
        deadlineMs,
        undefined,
        isBlindDelete(request) ? respond : undefined,
      );
    }
  }

  /** `onWritten` replaces the usual response to a success. */
  private write(
    request: Traceable<WriteRequest> & { readonly touch?: TouchRequest },
    context: Context,
    deadlineMs: number,
    found?: ReadResult,
    onWritten?: (context: Context) => void,
  ): void {
    const interrupted = this.interrupted.get(request.id);
    // The round has pruned the id of a retry that the first read had found, so a lead would apply it again.
    if (interrupted !== undefined && found === undefined) {
      this.fail(request, interrupted.failure);
      return;
    }
    const { key, quorum, write, returnValue } = request;
    const operation = new WriteOperation({
      id: this.step.nextId(),
      key,
      quorum,
      write,
      context,
      found,
      isTouch: request.touch !== undefined,
      foundEpoch: this.clusterState.ring?.topology.epoch,
      deadlineMs,
      tracedFor: tracedFor(request),
      done: (_, result) => {
        this.recordResult(request, operation, { does: 'write', key, quorum }, resultCodeOf(result));
        if (operation.mayHaveDuplicateAttempt && !write.keyed) this.withDuplicateAttempt.add(request.id);
        if (result.kind === 'failed' && found !== undefined && operation.needsNewRead)
          this.readAgain(
            request.touch ?? request,
            { state: found.state, failure: result.failure },
            deadlineMs,
          );
        else if (result.kind === 'failed') this.fail(request, result.failure);
        else if (onWritten !== undefined) onWritten(result.context);
        else if (returnValue) this.readBack(request, result, deadlineMs);
        else this.respond(request, result);
      },
    });
    const start = (onFinish: () => void) =>
      this.start(operation, { does: 'write', key, quorum }, onFinish, request.traceBuffer);
    // Admit by row size where that is the real cost: any write rewrites a heavy row, and a lead answers a
    // truncated context with the whole row.
    const { largeKeys } = this.operations;
    const rowBytes = largeKeys.isHeavy(key) || isTruncated(context) ? (largeKeys.bytesOf(key) ?? 0) : 0;
    const bytes = Math.max(bytesOf(request), rowBytes, found === undefined ? 0 : bodyBytesOf(found));
    const refuse = () => this.fail(request, this.overloaded(found === undefined ? 'none' : 'unknown'));
    this.reserve({ bytes, deadlineMs, start, refuse }, this.admission.isExempt(request.id));
  }

  /** Starts a request over, because what it read before a reap round must not be written after it (rule 8). */
  private readAgain(request: WriteRequest | TouchRequest, write: InterruptedWrite, deadlineMs: number): void {
    this.interrupted.set(request.id, write);
    if (this.step.nowMs >= deadlineMs) this.fail(request, write.failure);
    else if (request.kind === 'touch') this.readThenTouch(request, deadlineMs);
    else this.readThenWrite(request, deadlineMs);
  }

  private readBack(request: WriteRequest, written: Written, deadlineMs: number): void {
    const { context: atLeast, isReplayed, hasSibling } = written;
    this.read(request, atLeast, deadlineMs, (result) => {
      // The write succeeded, so report it as written even if reading it back failed.
      if (result.kind === 'read') this.respond(request, { ...result, isReplayed, hasSibling });
      else this.respond(request, written);
    });
  }

  read(
    request: ClientRequest,
    atLeast: Context | undefined,
    deadlineMs: number,
    done: (result: ReadOperationResult) => void,
  ): void {
    this.operations.hedges.earn();
    const queriesAll = request.isExplained === true || request.isInternal === true;
    const read = { request, atLeast, deadlineMs, queriesAll, done };
    const bytes = this.operations.largeKeys.bytesOf(request.key);
    if (bytes === undefined) this.startRead(read, undefined, undefined);
    else this.admitRead(read, bytes);
  }

  private admitRead(read: PendingRead, bytes: number): void {
    const { request, deadlineMs, done } = read;
    const start = (onFinish: (() => void) | undefined) => this.startRead(read, bytes, onFinish);
    const refuse = () => done?.({ kind: 'failed', failure: this.overloaded(undefined) });
    const need = request.quorum.r;
    if (this.step.nowMs >= deadlineMs)
      done?.({ kind: 'failed', failure: { code: 'timeout', need, got: 0, from: 'any', outcome: undefined } });
    else if (this.admission.isExempt(request.id)) start(undefined);
    else this.transfers.enter({ bytes, deadlineMs, start, refuse }, 'read');
  }

  /** Starts a read operation. `bytes` is the memory reserved for a large row. */
  private startRead(read: PendingRead, bytes: number | undefined, onFinish: (() => void) | undefined): void {
    const { request, atLeast, deadlineMs, queriesAll, done } = read;
    const { key, quorum } = request;
    const subject = { does: 'read' as const, key, quorum };
    let isAnswered = done === undefined;
    const operation: ReadOperation = new ReadOperation({
      id: this.step.nextId(),
      key,
      quorum,
      atMs: request.kind === 'write' ? request.write.writtenAtMs : request.atMs,
      atLeast,
      deadlineMs,
      isInternal: request.isInternal,
      queriesAll,
      reportedBy: request.kind === 'get' ? request.reportedBy : undefined,
      tracedFor: isAnswered ? undefined : tracedFor(request),
      // Leave room for growth, or a read of a key that is being written might never catch up with its size.
      allowance: bytes === undefined ? undefined : 2 * bytes,
      done: (_, result) => {
        if (done === undefined) return;
        isAnswered = true;
        if (bytes !== undefined && result.kind === 'read')
          this.correctSizeEstimate(key, bytes, operation.stateBytes);
        this.recordResult(request, operation, subject, resultCodeOf(result));
        done(result);
      },
      onOversize: (larger) => {
        this.operations.largeKeys.learn(key, larger);
        if (!isAnswered) this.recordResult(request, operation, subject, 'oversize');
        // The large row may be on an owner that only a sample or a disagreement brought in.
        this.admitRead(
          { ...read, queriesAll: !operation.hasSpares, done: isAnswered ? undefined : done },
          larger,
        );
      },
    });
    this.start(operation, subject, onFinish, request.traceBuffer);
  }

  /**
   * Corrects the size estimate for a key. A row is slightly larger than its state, so only a clear difference
   * counts.
   */
  correctSizeEstimate(key: FullKey, expected: number, stateBytes: number): void {
    if (stateBytes > expected) this.operations.largeKeys.learn(key, stateBytes);
    else if (stateBytes < expected / 2) this.operations.largeKeys.forget(key);
  }

  start(
    operation: Operation,
    subject: OperationSubject,
    onFinish: (() => void) | undefined,
    traceBuffer: TraceBuffer | undefined,
  ): void {
    if (operation.tracedFor !== undefined) {
      const report = this.operations.report(operation, subject);
      this.operations.emit(operation, { type: 'begun', operation: operation.id, report });
    }
    this.operations.begin(operation, onFinish, this.operations.recordIn(traceBuffer, subject));
  }

  /**
   * Records an operation's result before the client is answered, for traces and for explained or failed
   * requests.
   */
  recordResult(
    request: Pick<ClientRequest, 'id' | 'isExplained'>,
    operation: Operation,
    subject: OperationSubject,
    result: ResultCode,
  ): void {
    this.operations.settle(operation, result);
    const isFailed = result !== 'met' && result !== 'degraded' && result !== 'oversize';
    if (!isFailed && request.isExplained !== true) return;
    const before = this.reports.get(request.id) ?? [];
    this.reports.set(request.id, [...before, this.operations.report(operation, subject)]);
  }

  private fail(request: ClientRequest, failure: Failure): void {
    this.respond(request, { kind: 'failed', failure: this.interrupted.get(request.id)?.failure ?? failure });
  }

  private respond({ id }: ClientRequest, response: ClientResponse): void {
    this.interrupted.delete(id);
    const reports = this.close(id);
    const reported = reports === undefined ? response : { ...response, reports };
    this.step.respond(
      id,
      this.withDuplicateAttempt.delete(id) ? { ...reported, mayHaveDuplicateAttempt: true } : reported,
    );
  }
}

function resultCodeOf(result: ReadOperationResult | WriteOperationResult): ResultCode {
  if (result.kind === 'failed') return result.failure.code;
  return result.kind === 'read' && result.isDegraded ? 'degraded' : 'met';
}

function bytesOf({ write, key }: WriteRequest): number {
  return write.body.length + key.length;
}

function bodyBytesOf({ state }: ReadResult): number {
  return state.siblings.reduce((sum, { body }) => sum + body.length, 0);
}

function tracedFor({ id, isTraced }: ClientRequest): number | undefined {
  return isTraced === true ? id : undefined;
}

/** Whether the request is a delete without a context. */
function isBlindDelete({ context, write }: WriteRequest): boolean {
  return write.deleted && context === undefined;
}

function readsFirst(request: WriteRequest): boolean {
  return request.condition !== undefined || request.replace !== undefined || isBlindDelete(request);
}

/** Returns the quorum of the read before a write. */
function quorumBefore(request: WriteRequest, replicas: number): Quorum {
  // A delete without context must replace what R owners hold. Otherwise it could be acknowledged and leave
  // the value in place.
  if (isBlindDelete(request)) return fromOwners(request.quorum);
  if (request.condition !== undefined) return request.quorum;
  const quorum = beforeOverwrite(request.quorum, replicas);
  // The first attempt may be on its lead alone. Unless the retry finds it, it outlives the writes that follow (rule 43).
  return request.replace?.isRetry === true
    ? { ...quorum, r: replicas, levels: { ...quorum.levels, r: 'all' } }
    : quorum;
}

/**
 * Whether the key has no siblings, not even a tombstone. A tombstone may be on a single owner, left by a
 * failed attempt, and a successful delete promises W copies.
 */
function hasNoSiblings({ state }: ReadResult): boolean {
  return state.siblings.length === 0;
}

/**
 * Returns the context for a retried write that the read has found. What the first attempt replaced is no
 * longer known. If the write is the only sibling, it replaced everything else that was read. Otherwise the
 * context is empty, because the other siblings may be newer and must survive.
 */
function contextForRetry({ state, context }: ReadResult, writeId: WriteId): Context {
  return state.siblings.every((sibling) => sibling.writeId === writeId) ? context : emptyContext;
}

/**
 * Converts the failure of the read before a write. No write was sent, so the outcome is `none`; `timeout`
 * would imply `unknown`.
 */
export function asWriteFailure(failure: Failure): Failure {
  if (failure.code === 'timeout') return { ...failure, code: 'quorum_unavailable', outcome: 'none' };
  return 'outcome' in failure || failure.code === 'stale_replicas'
    ? { ...failure, outcome: 'none' }
    : failure;
}
