import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { Ring, type Topology, type TopologyDigest } from '@circlet/shared/ring/topology.ts';
import type {
  TopologyChange,
  TopologyChangeResponse,
  HintDiscardResponse,
  HintDiscardRequest,
} from '../src/core/admin/operator-requests.ts';
import { type AdminAppOptions, createAdminApp } from '../src/http/admin-app.ts';
import { CLUSTER_KEY, MemoryCluster } from './memory-port.ts';
import type { App } from '../src/http/mount.ts';
import type { AdminPort } from '../src/service/port.ts';

/** The admin application over members that answer what the test says. */
export class AdminTest implements AdminPort {
  readonly cluster = new MemoryCluster();
  readonly asked: { readonly change: TopologyChange; readonly commits: TopologyDigest | undefined }[] = [];
  readonly backedUp: string[] = [];
  readonly log: LogEvent[] = [];
  readonly options: AdminAppOptions;
  readonly app: App;
  /** What the members answer, in order. */
  readonly answers: TopologyChangeResponse[] = [];
  readonly lost: Omit<HintDiscardRequest, 'id'>[] = [];
  /** What holders answer, in order. */
  readonly losses: HintDiscardResponse[] = [];

  constructor() {
    this.options = {
      port: this,
      draining: () => false,
      log: (notice) => void this.log.push(notice),
    };
    this.app = createAdminApp(this.options);
  }

  async change(change: TopologyChange, commits: TopologyDigest | undefined): Promise<TopologyChangeResponse> {
    this.asked.push({ change, commits });
    const answer = this.answers.shift();
    if (answer === undefined) throw new Error('asked more than the test expects');
    return await Promise.resolve(answer);
  }

  async discardHints(request: Omit<HintDiscardRequest, 'id'>): Promise<HintDiscardResponse> {
    this.lost.push(request);
    const answer = this.losses.shift();
    if (answer === undefined) throw new Error('asked more than the test expects');
    return await Promise.resolve(answer);
  }

  backUp(node: string): void {
    this.backedUp.push(node);
  }

  act(topology: Topology): void {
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

export function told(
  status: Extract<TopologyChangeResponse, { kind: 'told' }>['status'],
  parts: Partial<Extract<TopologyChangeResponse, { kind: 'told' }>> = {},
): TopologyChangeResponse {
  return { kind: 'told', status, digest: '', document: undefined, reason: '', epoch: 3, ...parts };
}
