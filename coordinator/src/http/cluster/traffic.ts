import type { Traffic } from '@circlet/shared/api/traffic.ts';
import { DURATIONS } from '@circlet/shared/histogram.ts';
import type { RecentFailures } from '../../telemetry/recent-failures.ts';
import type { LatencyHistory } from '../../telemetry/latency-history.ts';
import type { RecentLoad } from '../../telemetry/recent-load.ts';
import type { RequestMetrics } from '../../telemetry/request-metrics.ts';
import { wantsLoad } from '../parse/quorum-params.ts';
import { type Reply, uncachedReply } from '../reply.ts';
import type { HttpRequest } from '../request.ts';

export interface TrafficOptions {
  readonly metrics?: RequestMetrics | undefined;
  readonly recent: LatencyHistory;
  readonly failures: RecentFailures;
  readonly load: RecentLoad;
  readonly monotonicMs: () => number;
  readonly randomBytes: (n: number) => Uint8Array;
}

/** Handles `/v1/cluster/traffic`, from the counters that the metrics port serves too. */
export class TrafficHandler {
  private readonly options: TrafficOptions;
  private instance: string | undefined;

  constructor(options: TrafficOptions) {
    this.options = options;
  }

  get({ principal, query }: HttpRequest): Reply {
    principal.authorizeOperator();
    const { metrics, recent, failures, load, monotonicMs, randomBytes } = this.options;
    this.instance ??= Buffer.from(randomBytes(8)).toString('hex');
    return uncachedReply(200, {
      instance: this.instance,
      clockMs: monotonicMs(),
      boundsMs: DURATIONS.map((seconds) => seconds * 1000),
      requests: metrics?.durationCounts() ?? [],
      history: recent.history(),
      failures: failures.list(),
      // Only on request, because `circlet report` of every release copies this response, and must hold no key.
      load: wantsLoad(query) ? load.list((bucket) => principal.may('read', bucket)) : undefined,
    } satisfies Traffic);
  }
}
