import type { HealthBody } from '@circlet/shared/api/health.ts';
import { type Health as PodHealth, type HealthReport, isHealthy, OK } from '@circlet/otel/health-server.ts';
import type { ClusterView } from '../../service/port.ts';
import { uncachedReply, type Reply } from '../reply.ts';

/**
 * The startup, liveness and readiness probes. Liveness depends on no other process: if it failed with the
 * bus, the supervisor would restart every coordinator.
 */
export class Health implements PodHealth {
  private readonly view: ClusterView;
  private readonly draining: () => boolean;
  private started = false;

  constructor(view: ClusterView, draining: () => boolean) {
    this.view = view;
    this.draining = draining;
  }

  startup(): HealthReport {
    // Startup never fails again once it has passed. Losing the bus later affects only readiness.
    this.started ||= this.view.ring !== undefined;
    return { checks: { topology: this.started ? OK : NO_TOPOLOGY } };
  }

  /** Always passes: being called proves that the event loop runs. */
  live(): HealthReport {
    return { checks: { eventLoop: OK } };
  }

  ready(): HealthReport {
    const { ring, connected, busFault, isSettled } = this.view;
    const members = ring?.topology.members.map(({ name }) => name) ?? [];
    const unusable = members.filter((name) => !this.isUsable(name));
    const isAnyUsable = unusable.length < members.length;
    const isRefused = busFault === 'refused' && !(connected && isAnyUsable);
    const isFrozen = busFault === 'stalled' && !isAnyUsable;
    const link = isFrozen ? 'NATS does not answer' : OK;
    const bus = connected ? link : 'not connected to NATS';
    const storage = isSettled ? OK : 'waiting for the other storage nodes';
    return {
      checks: {
        topology: ring === undefined ? NO_TOPOLOGY : OK,
        bus: isRefused ? 'refused by NATS: see the log' : bus,
        storage: isAnyUsable ? storage : 'no storage node can be used',
        draining: this.draining() ? 'shutting down' : OK,
      },
      ...(unusable.length > 0 && { unusable }),
    };
  }

  private isUsable(name: string): boolean {
    const { reachable, lastReport } = this.view.node(name);
    return reachable && lastReport?.ready === true;
  }
}

const NO_TOPOLOGY = 'no topology learnt yet';

/** Renders a probe for the public port. The pod's metrics port serves the same. */
export function healthReply(report: HealthReport): Reply {
  const healthy = isHealthy(report);
  const body: HealthBody = {
    status: healthy ? OK : 'failing',
    checks: { ...report.checks },
  };
  return uncachedReply(healthy ? 200 : 503, body);
}
