import { isQueueKey } from '@circlet/shared/atomic/lock-format.ts';
import type { Authenticator } from '../../auth/authenticator.ts';
import { Capacity } from '../../core/admission/capacity.ts';
import { isSameTenant, type Tenant } from '../../core/admission/tenant.ts';
import type { WatchBatch, WatchRequest } from '../../core/watch/contract.ts';
import { problemWithoutClock } from '../../service/clock-unknown.ts';
import { busOutage } from '../../service/outage.ts';
import type { ClusterView, CoordinatorPort } from '../../service/port.ts';
import { NOT_READY, type Problem, Refused } from '../../service/problems.ts';
import type { WatchKind, WatchMetrics } from '../../telemetry/watch-metrics.ts';
import type { HttpRequest } from '../request.ts';

export interface OpenWatchesOptions {
  readonly port: CoordinatorPort;
  readonly watchesMax: number;
  readonly metrics: WatchMetrics;
  /** Milliseconds since the Unix epoch. Undefined while the time is not known. */
  readonly nowMs: () => number | undefined;
  readonly monotonicMs: () => number;
  readonly authenticator?: Pick<Authenticator, 'authenticate'> | undefined;
  /** Aborted when the server stops listening. */
  readonly closing?: AbortSignal | undefined;
}

export interface WatchTarget extends Pick<WatchRequest, 'key' | 'isPrefix' | 'cursor'> {
  /** The name under which rights are granted. */
  readonly bucket: string;
}

export interface TimedBatch extends WatchBatch {
  /** How long the watch had been open when the batch was made, and the cluster's time then. */
  readonly elapsedMs: number;
  readonly atMs: number | undefined;
}

/** Ends a watch. With a problem, its client is told why. */
type Closer = (problem?: Problem) => void;

/** A stream outlasts a shorter loss of the cluster, such as a restart of NATS. */
const CUT_OFF_MS_MAX = 3_000;

export interface OpenWatch {
  /**
   * Resolves with the next batch, or with undefined once the watch is closed or has failed. Throws Refused if the
   * client's credentials no longer allow the watch, or the client should use another coordinator.
   */
  next(): Promise<TimedBatch | undefined>;
  /** It may be called more than once. */
  close(): void;
}

/**
 * Admits the watches behind streams and waiting requests, and closes them at shutdown. They outlast any request, so they
 * have a limit of their own, and their credentials are checked again for each batch.
 */
export class OpenWatches {
  private readonly options: OpenWatchesOptions;
  /** The function that closes each open watch, in the order of their admission. */
  private readonly closers = new Map<Closer, Tenant>();
  private readonly held = new Capacity(Number.POSITIVE_INFINITY);

  constructor(options: OpenWatchesOptions) {
    this.options = options;
    options.closing?.addEventListener('abort', () => {
      for (const close of this.closers.keys()) close();
    });
  }

  get isClosing(): boolean {
    return this.options.closing?.aborted === true;
  }

  /** Throws Refused if the watch cannot be served now. */
  open(request: HttpRequest, target: WatchTarget, kind: WatchKind): OpenWatch {
    const { port, monotonicMs } = this.options;
    if (this.isClosing) throw new Refused(SHUTTING_DOWN);
    if (port.cluster.ring === undefined) throw new Refused(NOT_READY);
    const atMs = this.nowMs;
    if (atMs === undefined) throw new Refused(problemWithoutClock(port.cluster, 'get', 1, 'owners'));
    let ending: Problem | undefined;
    const close = this.admit(request, target.bucket, kind, (problem) => {
      ending = problem;
      watch.close();
    });
    const { key, isPrefix, cursor } = target;
    const watch = port.watch({ key, isPrefix, cursor, atMs });
    const openedMs = monotonicMs();
    let cutOffSinceMs: number | undefined;
    const next = async (): Promise<TimedBatch | undefined> => {
      // No event reports a connection that closed before the handler began to listen.
      if (request.isDisconnected) close();
      const batch = this.closers.has(close) ? await watch.next(this.nowMs) : undefined;
      const elapsedMs = Math.floor(monotonicMs() - openedMs);
      const timed = batch && { ...batch, events: shown(batch.events, target), elapsedMs, atMs: this.nowMs };
      const isStranded = kind === 'stream' && batch?.isCurrent === false && isCutOff(port.cluster);
      cutOffSinceMs = isStranded ? (cutOffSinceMs ?? elapsedMs) : undefined;
      if (cutOffSinceMs !== undefined && elapsedMs - cutOffSinceMs >= CUT_OFF_MS_MAX) close(CUT_OFF);
      if (ending !== undefined) throw new Refused(ending);
      if (this.options.authenticator === undefined) return timed;
      await this.authenticateAgain(request);
      authorizeWatch(request, target);
      return timed;
    };
    return { next, close: () => close() };
  }

  /** Counts a request against the limit, or throws Refused. The result, a shutdown or a lack of room calls `onClose`, once. */
  admit(request: HttpRequest, bucket: string, kind: WatchKind, onClose: Closer): Closer {
    const { watchesMax, metrics } = this.options;
    const tenant = { caller: request.principal.name, bucket };
    if (this.closers.size >= watchesMax) this.makeRoom(tenant);
    const close: Closer = (problem) => {
      if (!this.closers.delete(close)) return;
      this.held.add(tenant, -1);
      metrics.open[kind]--;
      onClose(problem);
    };
    this.closers.set(close, tenant);
    this.held.add(tenant, 1);
    metrics.open[kind]++;
    return close;
  }

  /** Gives the request its present rights. Throws Refused if its credentials are no longer valid. */
  async authenticateAgain(request: HttpRequest): Promise<void> {
    const { authenticator } = this.options;
    if (authenticator !== undefined)
      request.principal = await authenticator.authenticate(request.header('authorization'), 'again');
  }

  /** Ends the newest watch of the tenant that has the most, so that one token or bucket cannot keep all others out. */
  private makeRoom(own: Tenant): void {
    const { held } = this;
    const most = held.heaviest;
    const lead =
      most.caller === own.caller ? held.of(most) - held.of(own) : held.ofCaller(most) - held.ofCaller(own);
    // With a lead of one, the two would take the place from each other in turn.
    if (lead < 2) throw new Refused(TOO_MANY_WATCHES);
    [...this.closers].findLast(([, tenant]) => isSameTenant(tenant, most))?.[0](TOO_MANY_WATCHES);
  }

  get nowMs(): number | undefined {
    const ms = this.options.nowMs();
    return ms === undefined ? undefined : Math.max(0, Math.floor(ms));
  }
}

export function authorizeWatch({ principal }: HttpRequest, { bucket, isPrefix }: WatchTarget): void {
  principal.authorize('read', bucket);
  if (isPrefix) principal.authorize('list', bucket);
}

/** The queues of locks are watched only under their own prefix. */
function shown(events: WatchBatch['events'], { key }: WatchTarget): WatchBatch['events'] {
  return isQueueKey(key)
    ? events
    : events.filter((event) => event.kind !== 'change' || !isQueueKey(event.key));
}

function isCutOff(view: ClusterView): boolean {
  const members = view.ring?.topology.members ?? [];
  return busOutage(view) !== undefined || !members.some(({ name }) => view.node(name).reachable);
}

const CUT_OFF: Problem = {
  code: 'not_ready',
  reason: 'cut_off',
  detail: 'This coordinator reaches no storage node. Resume the watch through another one.',
  retryAfterMs: 1_000,
};

export const SHUTTING_DOWN: Problem = {
  code: 'not_ready',
  reason: 'shutdown',
  detail: 'This coordinator is shutting down. Resume the watch through another one.',
  retryAfterMs: 1_000,
};

const TOO_MANY_WATCHES: Problem = {
  code: 'overloaded',
  reason: 'watches',
  detail:
    'This coordinator has reached its limit on streams and waiting requests (--watches-max). Retry after the time in Retry-After, or use another coordinator.',
  retryAfterMs: 1_000,
};
