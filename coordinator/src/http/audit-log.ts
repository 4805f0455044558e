import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { type Problem, statusOf } from '../service/problems.ts';
import { type LogFields, infoEvent, LogTally } from '../telemetry/log-tally.ts';
import type { HttpRequest, Served, ServedOperation } from './request.ts';
import { ADMIN_ROUTES, type AnyRoute, type RouteId } from './routes.ts';
import { bucketNamedBy } from './served.ts';

export interface AuditOptions {
  readonly log: (event: LogEvent) => void;
  /** Whether every write gets a line. */
  readonly auditsWrites?: boolean | undefined;
}

const REFUSALS_EVERY_MS = 60_000;
/** Beyond these numbers of different refusals, a line leaves out the bucket and route, and then the caller too. */
const REFUSALS_PER_CALLER_MAX = 20;
const REFUSALS_MAX = 200;
const DELETES_EVERY_MS = 10_000;

const ADMIN = new Set<AnyRoute>(ADMIN_ROUTES);
const PROPERTIES = new Set<string>(['putBucket', 'patchBucket'] satisfies RouteId[]);
/** Single deletes count too: a loop empties a bucket as well as a batch does. */
const DELETES = new Set<string>(['deleteObject', 'deleteAtomic'] satisfies RouteId[]);

/** Logs who was refused, and who changed what. Reads that succeed are never logged, so polling leaves no lines. */
export class AuditLog {
  private readonly log: AuditOptions['log'];
  private readonly auditsWrites: boolean;
  private readonly refusals: LogTally;
  private readonly deletes: LogTally;

  constructor({ log, auditsWrites = false }: AuditOptions) {
    this.log = log;
    this.auditsWrites = auditsWrites;
    this.refusals = new LogTally(log, 'audit_refused', REFUSALS_EVERY_MS);
    this.deletes = new LogTally(log, 'audit_deletes', DELETES_EVERY_MS);
  }

  record(served: Served): void {
    const { request, route, problem, status } = served;
    if (problem !== undefined && isRefusal(problem)) {
      this.refused(served, bucketNamedBy(served), problem, 1);
      return;
    }
    if (route === undefined || route.method === 'GET' || request.caller === undefined) return;
    if (request.operations !== undefined) this.batch(served, request.operations);
    else if (ADMIN.has(route)) this.changed('audit_admin', served);
    else if (PROPERTIES.has(route.id)) {
      // A malformed request can fail before its rights are checked, so any token could fill the log with those.
      if (request.change !== undefined) this.changed('audit_properties', served);
    } else if (this.auditsWrites || DELETES.has(route.id))
      this.written(served, { op: undefined, bucket: bucketNamedBy(served), problem }, status, 1);
  }

  /** Logs the sums that are not yet due. */
  flush(): void {
    this.refusals.flush();
    this.deletes.flush();
  }

  private batch(served: Served, operations: readonly ServedOperation[]): void {
    const audited = operations.filter(
      ({ op = 'get', problem }) =>
        op === 'delete' ||
        (this.auditsWrites && op !== 'get' && op !== 'check') ||
        (problem !== undefined && isRefusal(problem)),
    );
    const groups = Map.groupBy(
      audited,
      ({ op, bucket, problem }) => `${op} ${problem?.code} ${problem?.outcome} ${bucket}`,
    );
    for (const { 0: first, length } of groups.values()) {
      if (first === undefined) continue;
      // The operations of a transaction fail together.
      const { op, bucket, problem = served.problem } = first;
      if (problem !== undefined && isRefusal(problem)) this.refused(served, bucket, problem, length);
      else
        this.written(
          served,
          { op, bucket, problem },
          problem === undefined ? 204 : statusOf(problem),
          length,
        );
    }
  }

  private refused(
    { request, route }: Served,
    bucket: string | undefined,
    problem: Problem,
    count: number,
  ): void {
    const { refusals } = this;
    const { caller } = request;
    const ofCode = { status: statusOf(problem), code: problem.code };
    const ofCaller = { caller, ...ofCode };
    let fields: LogFields = { ...ofCaller, reason: problem.reason, bucket, route: route?.id };
    if (!refusals.has(fields)) {
      if (refusals.size >= REFUSALS_MAX) fields = refusals.has(ofCaller) ? ofCaller : ofCode;
      else if (refusals.sizeWhere('caller', caller) >= REFUSALS_PER_CALLER_MAX) fields = ofCaller;
    }
    refusals.add(fields, sourceOf(request), count);
  }

  private changed(event: string, served: Served): void {
    const { request, route, status, problem } = served;
    const { caller, change } = request;
    const fields = {
      caller,
      bucket: bucketNamedBy(served),
      route: route?.id,
      change: change && JSON.stringify(change),
      status,
    };
    this.log(
      infoEvent(event, { ...fields, code: problem?.code, outcome: problem?.outcome, ...sourceOf(request) }),
    );
  }

  private written(
    { request, route }: Served,
    { op, bucket, problem }: ServedOperation,
    status: number,
    count: number,
  ): void {
    // A failed write is logged only if it may have taken effect.
    if (problem !== undefined && problem.outcome !== 'unknown') return;
    const fields = { caller: request.caller, bucket, route: route?.id, status, outcome: problem?.outcome };
    if (op === 'delete' || DELETES.has(route?.id ?? '')) this.deletes.add(fields, sourceOf(request), count);
    if (this.auditsWrites) this.log(infoEvent('audit_write', { ...fields, op, count, ...sourceOf(request) }));
  }
}

function isRefusal({ code, reason }: Problem): boolean {
  return code === 'unauthorized' || code === 'forbidden' || (code === 'overloaded' && reason === 'rate');
}

function sourceOf({ exchange: { address }, traceId }: HttpRequest): LogFields {
  return { address, traceId };
}
