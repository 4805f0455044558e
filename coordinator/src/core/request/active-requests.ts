import { SMALL_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Admission } from '../admission/admission.ts';
import { type Transfer, Transfers } from '../admission/transfers.ts';
import {
  type ClientRequest,
  type Failure,
  type GetRequest,
  type Outcome,
  overloaded,
  type Quorum,
} from '../client.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import { ReadOperation, type ReadOperationResult } from '../read/read.ts';
import type { Operation } from '../rpc/operation.ts';
import type { Operations } from '../rpc/operations.ts';
import type { OperationReport, ResultCode, OperationSubject } from '../rpc/report.ts';
import type { TraceBuffer, Traceable } from '../rpc/trace-buffer.ts';
import type { Step } from '../step.ts';
import { patienceOf } from './quorum.ts';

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
  readonly request: Traceable<GetRequest>;
  readonly deadlineMs: number;
  readonly queriesAll: boolean;
  /** Undefined if the client already has its response, and the read continues only for read repair. */
  readonly done: ((result: ReadOperationResult) => void) | undefined;
}

/** The requests in progress, for ordinary and atomic keys alike. It admits their operations, and collects their reports. */
export class ActiveRequests {
  readonly transfers: Transfers;
  private readonly step: Step;
  private readonly clusterState: ClusterState;
  private readonly operations: Operations;
  readonly admission: Admission;
  private readonly smallBytesMax: number;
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

  overloaded(outcome: Outcome | undefined): Failure {
    this.step.log('debug', 'request_refused_overloaded');
    return overloaded(outcome);
  }

  /** Starts a read, once there is memory for the key's row. */
  read(
    request: Traceable<GetRequest>,
    deadlineMs: number,
    done: (result: ReadOperationResult) => void,
  ): void {
    this.operations.hedges.earn();
    const queriesAll = request.isExplained === true || request.isInternal === true;
    const read = { request, deadlineMs, queriesAll, done };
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
    const { request, deadlineMs, queriesAll, done } = read;
    const { key, quorum, atMs, atLeast, reportedBy } = request;
    const subject = { does: 'read' as const, key, quorum };
    let isAnswered = done === undefined;
    const operation: ReadOperation = new ReadOperation({
      id: this.step.nextId(),
      key,
      quorum,
      atMs,
      atLeast,
      deadlineMs,
      isInternal: request.isInternal,
      queriesAll,
      reportedBy,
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
    // Unless it is explained, a request reports only the failure that has ended it.
    const before = request.isExplained === true ? (this.reports.get(request.id) ?? []) : [];
    this.reports.set(request.id, [...before, this.operations.report(operation, subject)]);
  }
}

function resultCodeOf(result: ReadOperationResult): ResultCode {
  if (result.kind === 'failed') return result.failure.code;
  return result.isDegraded ? 'degraded' : 'met';
}

export function tracedFor({ id, isTraced }: ClientRequest): number | undefined {
  return isTraced === true ? id : undefined;
}
