import type { ChangePlan, ChangeRequest, ChangeStatus } from '@circlet/shared/api/changes.ts';
import type {
  ReleaseResponse,
  TopologyChangeResponse,
} from '@circlet/coordinator/core/admin/operator-requests.ts';
import { createAdminApp } from '@circlet/coordinator/http/admin-app.ts';
import type { App } from '@circlet/coordinator/http/hono-env.ts';
import { clusterView } from '@circlet/coordinator/service/cluster-view.ts';
import type { AdminPort } from '@circlet/coordinator/service/port.ts';
import type { World } from '../world/world.ts';
import { inVirtualTime } from './simulated-http.ts';

const COMMITS_MAX = 30;

/** The production API for changes, in front of a simulated coordinator. A string that it returns is a refusal. */
export class SimulatedAdmin {
  private readonly world: World;
  private readonly app: App;

  constructor(world: World, coordinator: string) {
    this.world = world;
    const port = portOf(world, coordinator);
    const buckets = { readAll: () => Promise.resolve([]) };
    this.app = createAdminApp({ port, buckets, draining: () => false, log: () => undefined });
  }

  async plan(change: ChangeRequest): Promise<ChangePlan | string> {
    return await this.post<ChangePlan>('/v1/changes', change);
  }

  /** Plans the change and commits it, as `circlet cluster` does. Throws if it is neither chosen nor refused. */
  async commit(change: ChangeRequest, { acceptsLoss = true } = {}): Promise<string | undefined> {
    const plan = await this.plan(change);
    if (typeof plan === 'string') return plan;
    const body = acceptsLoss && plan.givenUp.length > 0 ? { ...change, loseData: true } : change;
    for (let i = 0; i < COMMITS_MAX; i++) {
      const result = await this.post<{ status: string }>(`/v1/changes/${plan.digest}`, body);
      if (typeof result === 'string') return result;
      if (result.status === 'chosen') return undefined;
      this.world.run(200);
    }
    throw new Error(`${JSON.stringify(change)} was planned, but is not chosen`);
  }

  async commitWithoutConsent(change: ChangeRequest): Promise<string | undefined> {
    return await this.commit(change, { acceptsLoss: false });
  }

  async status(): Promise<ChangeStatus> {
    const response = await inVirtualTime(this.world, this.app.request('/v1/changes'));
    return (await response.json()) as ChangeStatus;
  }

  private async post<T>(path: string, body: unknown): Promise<T | string> {
    const init = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    };
    const response = await inVirtualTime(this.world, this.app.request(path, init));
    const json = (await response.json()) as T & { detail: string };
    if (response.ok) return json;
    if (response.status === 409) return json.detail;
    throw new Error(`${init.body} got ${response.status}: ${json.detail}`);
  }
}

function portOf(world: World, coordinator: string): AdminPort {
  return {
    cluster: clusterView('simulated', '0', () => world.coordinator(coordinator)),
    hasGone: ({ isDisconnected }) => Promise.resolve(isDisconnected),
    change: async (change, commits) =>
      await world.administer<TopologyChangeResponse>(coordinator, (id) => ({
        kind: 'change',
        request: { id, change, commits },
      })),
    release: async (node) =>
      await world.administer<ReleaseResponse>(coordinator, (id) => ({
        kind: 'release',
        request: { id, node },
      })),
    discardHints: unsupported,
    backUp: unsupported,
    listBackups: unsupported,
  };
}

function unsupported(): never {
  throw new Error('scenarios use the admin API only for changes');
}
