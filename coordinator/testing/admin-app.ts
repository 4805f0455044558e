import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { Ring, type Topology, type TopologyDigest } from '@circlet/shared/ring/topology.ts';
import type {
  TopologyChange,
  TopologyChangeResponse,
  HintDiscardResponse,
  BackupsResponse,
  HintDiscardRequest,
  ReleaseResponse,
} from '../src/core/admin/operator-requests.ts';
import { type AdminAppOptions, createAdminApp } from '../src/http/admin-app.ts';
import { CLUSTER_KEY, MemoryCluster } from './memory-port.ts';
import type { App } from '../src/http/hono-env.ts';
import type { BucketEntry } from '../src/service/buckets/registry.ts';
import type { AdminPort } from '../src/service/port.ts';

/** The admin app over a fake port, whose responses the test scripts. */
export class AdminTest implements AdminPort {
  readonly cluster = new MemoryCluster();
  readonly changeRequests: {
    readonly change: TopologyChange;
    readonly planDigest: TopologyDigest | undefined;
  }[] = [];
  hasClientGone = false;
  readonly backedUp: string[] = [];
  /** What each node responds when it is asked for cluster backups. */
  readonly backupLists = new Map<string, BackupsResponse>();
  /** What each node responds when it is asked about its release. By default, all is up to date. */
  readonly releases = new Map<string, ReleaseResponse>();
  readonly buckets: BucketEntry[] = [];
  readonly log: LogEvent[] = [];
  readonly options: AdminAppOptions;
  readonly app: App;
  /** Scripted responses to changes, in order. */
  readonly changeResponses: TopologyChangeResponse[] = [];
  readonly discardRequests: Omit<HintDiscardRequest, 'id'>[] = [];
  /** Scripted responses to hint discards, in order. */
  readonly discardResponses: HintDiscardResponse[] = [];

  constructor() {
    this.options = {
      port: this,
      buckets: { readAll: () => Promise.resolve(this.buckets) },
      draining: () => false,
      log: (event) => void this.log.push(event),
    };
    this.app = createAdminApp(this.options);
  }

  hasGone(): Promise<boolean> {
    return Promise.resolve(this.hasClientGone);
  }

  async change(
    change: TopologyChange,
    planDigest: TopologyDigest | undefined,
  ): Promise<TopologyChangeResponse> {
    this.changeRequests.push({ change, planDigest });
    const response = this.changeResponses.shift();
    if (response === undefined) throw new Error('the test scripted no response for this change');
    return await Promise.resolve(response);
  }

  async discardHints(request: Omit<HintDiscardRequest, 'id'>): Promise<HintDiscardResponse> {
    this.discardRequests.push(request);
    const response = this.discardResponses.shift();
    if (response === undefined) throw new Error('the test scripted no response for this discard');
    return await Promise.resolve(response);
  }

  backUp(node: string): void {
    this.backedUp.push(node);
  }

  listBackups(node: string): Promise<BackupsResponse> {
    return Promise.resolve(this.backupLists.get(node) ?? { kind: 'noResponse', why: 'silent' });
  }

  release(node: string): Promise<ReleaseResponse> {
    return Promise.resolve(this.releases.get(node) ?? { kind: 'release' });
  }

  setTopology(topology: Topology): void {
    this.cluster.ring = new Ring(topology, CLUSTER_KEY);
  }

  async send(method: string, path: string, body?: unknown, headers: Record<string, string> = {}) {
    return await this.app.request(path, {
      method,
      headers: { ...(body === undefined ? {} : { 'content-type': 'application/json' }), ...headers },
      ...(body === undefined ? {} : { body: typeof body === 'string' ? body : JSON.stringify(body) }),
    });
  }
}

export function changeResponse(
  status: Extract<TopologyChangeResponse, { kind: 'changeStatus' }>['status'],
  parts: Partial<Extract<TopologyChangeResponse, { kind: 'changeStatus' }>> = {},
): TopologyChangeResponse {
  return { kind: 'changeStatus', status, digest: '', document: undefined, reason: '', epoch: 3, ...parts };
}
