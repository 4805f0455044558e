import type { Authenticator } from '../../auth/authenticator.ts';
import type { WatchBatch, WatchRequest } from '../../core/watch/contract.ts';
import { problemWithoutClock } from '../../service/clock-unknown.ts';
import type { CoordinatorPort } from '../../service/port.ts';
import { NOT_READY, type Problem, Refused } from '../../service/problems.ts';
import type { WatchKind, WatchMetrics } from '../../telemetry/watch-metrics.ts';
import type { HttpRequest } from '../request.ts';

export interface OpenWatchesOptions {
  readonly port: CoordinatorPort;
  readonly watchesMax: number;
  readonly metrics: WatchMetrics;
  /** Milliseconds since the Unix epoch. Undefined while the time is not known. */
  readonly nowMs: () => number | undefined;
  readonly authenticator: Pick<Authenticator, 'authenticate'> | undefined;
  /** Aborted when the server stops listening. */
  readonly closing: AbortSignal | undefined;
}

export interface WatchTarget extends Pick<WatchRequest, 'key' | 'isPrefix' | 'cursor'> {
  /** The name under which rights are granted. */
  readonly bucket: string;
}

export interface OpenWatch {
  /**
   * Resolves with the next batch, or with undefined once the watch is closed or has failed. Throws Refused if the
   * client's credentials no longer allow the watch.
   */
  next(): Promise<WatchBatch | undefined>;
  /** It may be called more than once. */
  close(): void;
}

/**
 * Admits the watches behind streams and waiting gets, and closes them at shutdown. They outlast any request, so they
 * have a limit of their own, and their credentials are checked again for each batch.
 */
export class OpenWatches {
  private readonly options: OpenWatchesOptions;
  /** The function that closes each open watch. */
  private readonly closers = new Set<() => void>();

  constructor(options: OpenWatchesOptions) {
    this.options = options;
    options.closing?.addEventListener('abort', () => {
      for (const close of this.closers) close();
    });
  }

  get isClosing(): boolean {
    return this.options.closing?.aborted === true;
  }

  /** Throws Refused if the watch cannot be served now. */
  open(request: HttpRequest, target: WatchTarget, kind: WatchKind): OpenWatch {
    const { port, watchesMax, metrics } = this.options;
    if (this.isClosing) throw new Refused(SHUTTING_DOWN);
    if (this.closers.size >= watchesMax) throw new Refused(TOO_MANY_WATCHES);
    if (port.cluster.ring === undefined) throw new Refused(NOT_READY);
    const atMs = this.nowMs;
    if (atMs === undefined) throw new Refused(problemWithoutClock(port.cluster, 'get', 1, 'owners'));
    const { key, isPrefix, cursor } = target;
    const watch = port.watch({ key, isPrefix, cursor, atMs });
    const close = (): void => {
      if (!this.closers.delete(close)) return;
      metrics.open[kind]--;
      watch.close();
    };
    this.closers.add(close);
    metrics.open[kind]++;
    const next = async (): Promise<WatchBatch | undefined> => {
      // A pipelined request gets no event when its connection closes.
      if (request.isDisconnected) close();
      const batch = this.closers.has(close) ? await watch.next(this.nowMs) : undefined;
      const { authenticator } = this.options;
      if (authenticator === undefined) return batch;
      request.principal = await authenticator.authenticate(request.header('authorization'), 'again');
      authorizeWatch(request, target);
      return batch;
    };
    return { next, close };
  }

  private get nowMs(): number | undefined {
    const ms = this.options.nowMs();
    return ms === undefined ? undefined : Math.max(0, Math.floor(ms));
  }
}

export function authorizeWatch({ principal }: HttpRequest, { bucket, isPrefix }: WatchTarget): void {
  principal.authorize('read', bucket);
  if (isPrefix) principal.authorize('list', bucket);
}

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
