import type { Context } from '@circlet/shared/causality/context.ts';
import { SMALL_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Admission, Ticket } from '../admission/admission.ts';
import { Dispatcher, type Reservation } from '../admission/dispatcher.ts';
import { INTERNAL_TENANT, type Tenant } from '../admission/tenant.ts';
import type { Scheduler } from '../flow/scheduler.ts';
import { type Failure, type Outcome, overloaded, type Quorum } from '../client.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import { callback, Failed, type Flow } from '../flow/flow.ts';
import { ReadOperation, type ReadOperationResult } from '../read/read.ts';
import type { Operation } from '../rpc/operation.ts';
import type { Operations } from '../rpc/operations.ts';
import type { OperationReport, ResultCode, OperationSubject } from '../rpc/report.ts';
import type { CoordinatorCycle } from '../cycle.ts';
import { type Origin, type RequestOrigin, tracedFor } from './origin.ts';
import { majorityOfOwners, downAfterOf } from './quorum.ts';
import { traceWait } from './traced-wait.ts';

/** N until a topology is known. It appears only in the failure that says so. */
const DEFAULT_REPLICAS = 3;

/** A quorum read of one key. */
export interface ReadAction {
  readonly quorum: Quorum;
  /** The time against which expiry is judged, in milliseconds since 1970. */
  readonly atMs: number;
  readonly atLeast: Context | undefined;
  readonly deadlineMs: number;
  /** For a watch: an owner that has reported a change, which the others may not have yet. */
  readonly reportedBy?: string | undefined;
}

export type CompletedRead = Exclude<ReadOperationResult, { readonly kind: 'failed' }>;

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
  readonly origin: Origin;
  readonly key: FullKey;
  readonly action: ReadAction;
  readonly queriesAll: boolean;
  /** Undefined if the client already has its response, and the read continues only for read repair. */
  readonly done: ((result: CompletedRead | Failed) => void) | undefined;
}

/** The requests in progress, for ordinary and atomic keys alike. It admits their operations, and collects their reports. */
export class ActiveRequests {
  readonly dispatcher: Dispatcher;
  private readonly cycle: CoordinatorCycle;
  private readonly clusterState: ClusterState;
  private readonly operations: Operations;
  readonly admission: Admission;
  private readonly smallBytesMax: number;
  /** The operation reports collected so far, by request id. */
  private readonly reports = new Map<number, readonly OperationReport[]>();

  constructor(
    cycle: CoordinatorCycle,
    scheduler: Scheduler,
    clusterState: ClusterState,
    operations: Operations,
    limits: RequestLimits,
  ) {
    this.cycle = cycle;
    this.clusterState = clusterState;
    this.operations = operations;
    this.admission = limits.admission;
    this.smallBytesMax = limits.smallBytesMax ?? SMALL_BYTES_MAX;
    this.dispatcher = new Dispatcher(cycle, scheduler, clusterState, limits.admission);
  }

  /**
   * Admits a request until {@link close}, or returns why it is refused. Nothing was sent, so a refused write never takes
   * effect. `writeBytes` is undefined for a read.
   */
  open(
    { id, isForRegistry = false }: RequestOrigin,
    tenant: Tenant,
    quorum: Quorum,
    writeBytes: number | undefined,
    places = 1,
  ): Ticket | Failed {
    const { admission } = this;
    const outcome = writeBytes === undefined ? undefined : ('none' as const);
    if (!this.clusterState.takesRequests(downAfterOf(quorum))) {
      const need = writeBytes === undefined ? quorum.r : quorum.w;
      const from = quorum.sloppy ? 'any' : 'owners';
      return new Failed({ code: 'quorum_unavailable', need, got: 0, from, outcome });
    }
    const ticket = admission.admit(id, { tenant, places, isForRegistry });
    const isAdmitted =
      ticket !== undefined && (ticket.isExempt || admission.hasRoomForWrite(tenant, writeBytes ?? 0));
    return isAdmitted ? ticket : new Failed(this.overloaded(outcome));
  }

  /** Returns the quorum of a request for atomic keys. */
  majority(timeoutMs: number): Quorum {
    return majorityOfOwners(this.clusterState.ring?.topology.replicas ?? DEFAULT_REPLICAS, timeoutMs);
  }

  /** Ends a request that is about to be answered, and returns its operation reports. */
  close(id: number): readonly OperationReport[] | undefined {
    this.admission.release(id);
    return this.takeReports(id);
  }

  takeReports(id: number): readonly OperationReport[] | undefined {
    const reports = this.reports.get(id);
    this.reports.delete(id);
    return reports;
  }

  /** Reserves memory for a write: at once if it is small, and otherwise through the dispatcher. */
  reserve(origin: Origin, reservation: Reservation, isUrgent = false): void {
    const { bytes } = reservation;
    const { isExempt = false, tenant = INTERNAL_TENANT } = this.ticketOf(origin) ?? {};
    if (bytes <= this.smallBytesMax || isUrgent || isExempt) {
      const { smallWrites } = this.admission;
      smallWrites.add(tenant, bytes);
      reservation.start(() => smallWrites.add(tenant, -bytes));
    } else {
      this.dispatcher.reserve(tenant, this.traced(origin, reservation), 'write');
    }
  }

  /** Adds the wait for a large value's memory to the request's trace. */
  private traced(origin: Origin, reservation: Reservation): Reservation {
    const sinceMs = this.cycle.nowMs;
    return {
      ...reservation,
      start: (release) => {
        traceWait(this.cycle, origin, 'memory', sinceMs);
        reservation.start(release);
      },
      refuse: () => {
        traceWait(this.cycle, origin, 'memory', sinceMs);
        reservation.refuse();
      },
    };
  }

  overloaded(outcome: Outcome | undefined): Failure {
    this.cycle.log('debug', 'request_refused_overloaded');
    return overloaded(outcome);
  }

  /** Work that goes on after its request's response, such as a read repair, has none either. */
  private ticketOf(origin: Origin): Ticket | undefined {
    return origin === 'internal' ? undefined : this.admission.ticketOf(origin.id);
  }

  /** Reads a key, once there is memory for its row. */
  read(origin: Origin, key: FullKey, action: ReadAction): Flow<CompletedRead> {
    return callback<CompletedRead>((done) => {
      this.operations.hedges.earn();
      const queriesAll =
        origin !== 'internal' && (origin.isExplained === true || origin.isForRegistry === true);
      const read = { origin, key, action, queriesAll, done };
      const bytes = this.operations.largeKeys.bytesOf(key);
      if (bytes === undefined) this.startRead(read, undefined, undefined);
      else this.admitRead(read, bytes);
    });
  }

  private admitRead(read: PendingRead, bytes: number): void {
    const { origin, action, done } = read;
    const { deadlineMs } = action;
    const start = (onFinish: (() => void) | undefined) => this.startRead(read, bytes, onFinish);
    const refuse = () => done?.(new Failed(this.overloaded(undefined)));
    const need = action.quorum.r;
    const { isExempt = false, tenant = INTERNAL_TENANT } = this.ticketOf(origin) ?? {};
    if (this.cycle.nowMs >= deadlineMs)
      done?.(new Failed({ code: 'timeout', need, got: 0, from: 'any', outcome: undefined }));
    else if (isExempt) start(undefined);
    else this.dispatcher.reserve(tenant, this.traced(origin, { bytes, deadlineMs, start, refuse }), 'read');
  }

  /** Starts a read operation. `bytes` is the memory reserved for a large row. */
  private startRead(read: PendingRead, bytes: number | undefined, onFinish: (() => void) | undefined): void {
    const { origin, key, queriesAll, done } = read;
    const { quorum, atMs, atLeast, deadlineMs, reportedBy } = read.action;
    const subject = { does: 'read' as const, key, quorum };
    let isAnswered = done === undefined;
    const operation: ReadOperation = new ReadOperation({
      id: this.cycle.nextId(),
      key,
      quorum,
      atMs,
      atLeast,
      deadlineMs,
      isForRegistry: origin !== 'internal' && origin.isForRegistry,
      queriesAll,
      reportedBy,
      tracedFor: isAnswered ? undefined : tracedFor(origin),
      // Leave room for growth, or a read of a key that is being written might never catch up with its size.
      allowance: bytes === undefined ? undefined : 2 * bytes,
      done: (_, result) => {
        if (done === undefined) return;
        isAnswered = true;
        if (bytes !== undefined && result.kind === 'read')
          this.correctSizeEstimate(key, bytes, operation.stateBytes);
        this.recordResult(origin, operation, subject, resultCodeOf(result));
        done(result.kind === 'failed' ? new Failed(result.failure) : result);
      },
      onOversize: (larger) => {
        this.operations.largeKeys.learn(key, larger);
        if (!isAnswered) this.recordResult(origin, operation, subject, 'oversize');
        // The large row may be on an owner that only a sample or a disagreement brought in.
        this.admitRead(
          { ...read, queriesAll: !operation.hasSpares, done: isAnswered ? undefined : done },
          larger,
        );
      },
    });
    this.start(origin, operation, subject, onFinish);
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
    origin: Origin,
    operation: Operation,
    subject: OperationSubject,
    onFinish: (() => void) | undefined,
  ): void {
    const traceBuffer = origin === 'internal' ? undefined : origin.traceBuffer;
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
  recordResult(request: Origin, operation: Operation, subject: OperationSubject, result: ResultCode): void {
    this.operations.settle(operation, subject, result);
    if (request === 'internal') return;
    const isFailed =
      result !== 'met' && result !== 'degraded' && result !== 'oversize' && result !== 'declined';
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
