import { setImmediate } from 'node:timers/promises';
import type { NoResponse } from '@circlet/coordinator/core/admin/operator-requests.ts';
import type { ListRequest, ListResponse } from '@circlet/coordinator/core/list/page.ts';
import type { ClientResponse } from '@circlet/coordinator/core/responses.ts';
import { createApp } from '@circlet/coordinator/http/app.ts';
import { clusterView } from '@circlet/coordinator/service/cluster-view.ts';
import type { App } from '@circlet/coordinator/http/hono-env.ts';
import type { Submission } from '@circlet/coordinator/service/port.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { splitKey } from '@circlet/shared/ring/key.ts';
import type { Story } from '../../scenarios/story.ts';
import type { World } from '../../world/world.ts';

/** An HTTP response, or the lack of one, with what the checks need to know about how it was produced. */
export interface Exchange {
  /** Undefined if the coordinator was down, or died before it responded. */
  readonly response:
    | { readonly status: number; readonly headers: Headers; readonly text: string }
    | undefined;
  /**
   * Whether the coordinator had read the bucket properties before the request. Until then, a new one uses the
   * defaults.
   */
  readonly knewBuckets: boolean;
  /** Whether every read of the key that the coordinator made meanwhile reached a majority of its owners. */
  readonly couldRead: boolean;
}

/** The HTTP layer of one boot of a coordinator. */
interface Gateway {
  readonly deaths: number;
  readonly app: App;
  knowsBuckets: boolean;
  /** The number of reads per key that failed, degraded, or may have counted a fallback. */
  readonly degradedReads: Map<string, number>;
}

/** The production HTTP layer in front of each simulated coordinator, on that coordinator's own clocks. */
export class Gateways {
  readonly world: World;
  readonly story: Story;
  private readonly gateways = new Map<string, Gateway>();
  /** Whether resolved promises have continuations that must run before virtual time advances. */
  private hasContinuations = false;

  constructor(story: Story) {
    this.story = story;
    this.world = story.world;
  }

  /** Advances virtual time until the condition holds, for at most `forMs`. */
  async run(forMs: number, isOver: () => boolean = () => false): Promise<void> {
    const { time } = this.world;
    const untilMs = time.nowMs + forMs;
    do {
      while (this.hasContinuations) {
        this.hasContinuations = false;
        await setImmediate();
      }
    } while (!isOver() && time.step(untilMs));
  }

  /** Records that the bucket properties which coordinators have read so far may be incomplete. */
  outdateBuckets(): void {
    for (const gateway of this.gateways.values()) gateway.knowsBuckets = false;
  }

  /** Lets the continuation of a promise that the caller has resolved run before virtual time advances. */
  wake(): void {
    this.hasContinuations = true;
  }

  /** Resolves after `ms` of virtual time. */
  wait(ms: number): Promise<undefined> {
    return new Promise((resolve) =>
      this.world.time.after(ms, () => {
        this.hasContinuations = true;
        resolve(undefined);
      }),
    );
  }

  /** Sends an HTTP request. `key` is the key in the path, for {@link Exchange.couldRead}. */
  async request(
    via: string,
    key: string,
    path: string,
    init: RequestInit,
    timeoutMs: number,
  ): Promise<Exchange> {
    if (!this.world.isRunning(via)) return { response: undefined, knewBuckets: false, couldRead: false };
    const gateway = this.gatewayOf(via);
    const [knewBuckets, degradedReads] = [gateway.knowsBuckets, gateway.degradedReads.get(key)];
    this.hasContinuations = true;
    const received = await Promise.race([gateway.app.request(path, init), this.wait(timeoutMs)]);
    const response = received && {
      status: received.status,
      headers: received.headers,
      text: await received.text(),
    };
    return {
      response,
      knewBuckets,
      couldRead: received !== undefined && gateway.degradedReads.get(key) === degradedReads,
    };
  }

  private gatewayOf(via: string): Gateway {
    const { world } = this;
    const deaths = world.deathsOf(via);
    const known = this.gateways.get(via);
    if (known?.deaths === deaths) return known;
    const membership = world.coordinator(via);
    const app = createApp({
      port: {
        cluster: clusterView('simulated', '0', () => membership),
        submit: (request) => this.submit(via, gateway, request),
        atomic: () => Promise.reject(new Error('this workload has no atomic keys')),
        transaction: () => Promise.reject(new Error('this workload has no atomic keys')),
        snapshot: () => Promise.reject(new Error('this workload has no atomic keys')),
        list: (request) => this.list(via, gateway, request),
        lock: () => {
          throw new Error('the workload of locks goes straight to the core');
        },
        watch: () => {
          throw new Error('this workload watches no keys');
        },
        usage: () => Promise.reject(new Error('these clients do not ask for the usage')),
      },
      clusterKey: world.clusterKey,
      contextKeys: new Map([['k', world.clusterKey]]),
      signWith: 'k',
      wallClockMs: () => world.wallMs(via),
      monotonicMs: () => world.monoMs(via),
      randomBytes: (n) => Uint8Array.from({ length: n }, () => world.random.u32() & 0xff),
      draining: () => false,
      log: () => undefined,
    });
    const gateway: Gateway = { deaths, app: app, knowsBuckets: false, degradedReads: new Map() };
    this.gateways.set(via, gateway);
    return gateway;
  }

  private list(
    via: string,
    gateway: Gateway,
    request: Omit<ListRequest, 'id'>,
  ): Promise<ListResponse | NoResponse> {
    return new Promise((resolve) => {
      if (this.world.deathsOf(via) !== gateway.deaths) return;
      this.world.list(via, request, (response) => {
        this.hasContinuations = true;
        resolve(response);
      });
    });
  }

  private submit(via: string, gateway: Gateway, request: Submission): Promise<ClientResponse> {
    const { world } = this;
    const hinted = world.logCount('write_hinted');
    const hadHints = this.story.hints() > 0;
    return new Promise((resolve) => {
      // A dead process sends nothing more.
      if (world.deathsOf(via) !== gateway.deaths) return;
      world.submit(via, request, (call) => {
        const response = call.response as ClientResponse;
        const isClear = !hadHints && this.story.hints() === 0 && world.logCount('write_hinted') === hinted;
        const key = latin1(splitKey(request.key).key);
        const hasRead =
          (request.kind === 'write' || response.kind === 'read') && response.isDegraded !== true;
        if (request.isForRegistry === true)
          gateway.knowsBuckets ||= response.kind === 'read' && response.read.isPartial !== true;
        else if (!hasRead || !isClear)
          gateway.degradedReads.set(key, (gateway.degradedReads.get(key) ?? 0) + 1);
        this.hasContinuations = true;
        resolve(response);
      });
    });
  }
}
