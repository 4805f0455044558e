import { setImmediate } from 'node:timers/promises';
import type { ClientResponse } from '@circlet/coordinator/core/responses.ts';
import { createApp } from '@circlet/coordinator/http/app.ts';
import { clusterView } from '@circlet/coordinator/service/cluster-view.ts';
import type { App } from '@circlet/coordinator/http/mount.ts';
import type { Submission } from '@circlet/coordinator/service/port.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { splitKey } from '@circlet/shared/ring/key.ts';
import type { Story } from '../../scenarios/story.ts';
import type { World } from '../../world/world.ts';

/** An HTTP response, or the lack of one, with what the checks need to know about how it came about. */
export interface Exchange {
  /** Undefined when the coordinator was down, or died before it answered. */
  readonly response:
    | { readonly status: number; readonly headers: Headers; readonly text: string }
    | undefined;
  /** The coordinator had read the bucket properties before the request. A new one goes by the defaults until then. */
  readonly knewBuckets: boolean;
  /** Every read of the key that the coordinator made meanwhile reached a majority of its owners. */
  readonly couldRead: boolean;
}

/** One life of a coordinator. */
interface Gateway {
  readonly deaths: number;
  readonly app: App;
  knowsBuckets: boolean;
  /** By key: reads that failed, gave way, or may have counted a fallback. */
  readonly poorReads: Map<string, number>;
}

/** The HTTP layer that ships, in front of each simulated coordinator and on that coordinator's own clocks. */
export class Gateways {
  readonly world: World;
  private readonly story: Story;
  private readonly lives = new Map<string, Gateway>();
  /** Promises have been resolved whose continuations must run before virtual time goes on. */
  private isStirred = false;

  constructor(story: Story) {
    this.story = story;
    this.world = story.world;
  }

  /** Lets virtual time pass until the condition holds, at most `forMs`. */
  async run(forMs: number, isOver: () => boolean = () => false): Promise<void> {
    const { time } = this.world;
    const untilMs = time.nowMs + forMs;
    do {
      while (this.isStirred) {
        this.isStirred = false;
        await setImmediate();
      }
    } while (!isOver() && time.step(untilMs));
  }

  /** What coordinators have read of the bucket properties so far may be incomplete. */
  outdateBuckets(): void {
    for (const gateway of this.lives.values()) gateway.knowsBuckets = false;
  }

  /** Resolves after so much virtual time. */
  wait(ms: number): Promise<undefined> {
    return new Promise((resolve) =>
      this.world.time.after(ms, () => {
        this.isStirred = true;
        resolve(undefined);
      }),
    );
  }

  /** `key` names what the path is about, for {@link Exchange.couldRead}. */
  async request(
    via: string,
    key: string,
    path: string,
    init: RequestInit,
    patienceMs: number,
  ): Promise<Exchange> {
    if (!this.world.isRunning(via)) return { response: undefined, knewBuckets: false, couldRead: false };
    const gateway = this.gatewayOf(via);
    const [knewBuckets, poorReads] = [gateway.knowsBuckets, gateway.poorReads.get(key)];
    this.isStirred = true;
    const answer = await Promise.race([gateway.app.request(path, init), this.wait(patienceMs)]);
    const response = answer && { status: answer.status, headers: answer.headers, text: await answer.text() };
    return {
      response,
      knewBuckets,
      couldRead: answer !== undefined && gateway.poorReads.get(key) === poorReads,
    };
  }

  private gatewayOf(via: string): Gateway {
    const { world } = this;
    const deaths = world.deathsOf(via);
    const known = this.lives.get(via);
    if (known?.deaths === deaths) return known;
    const membership = world.coordinator(via);
    const app = createApp({
      port: {
        cluster: clusterView('simulated', '0', () => membership),
        submit: (request) => this.submit(via, gateway, request),
        list: () => Promise.reject(new Error('this workload lists no keys')),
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
    const gateway: Gateway = { deaths, app, knowsBuckets: false, poorReads: new Map() };
    this.lives.set(via, gateway);
    return gateway;
  }

  private submit(via: string, gateway: Gateway, request: Submission): Promise<ClientResponse> {
    const { world } = this;
    const hinted = world.logCount('write_hinted');
    const hadHints = this.story.hints() > 0;
    return new Promise((resolve) => {
      // What a dead process was about to do never happens.
      if (world.deathsOf(via) !== gateway.deaths) return;
      world.submit(via, request, (call) => {
        const answer = call.response as ClientResponse;
        const isClear = !hadHints && this.story.hints() === 0 && world.logCount('write_hinted') === hinted;
        const key = latin1(splitKey(request.key).key);
        const hasRead = request.kind === 'write' || (answer.kind === 'read' && answer.isDegraded !== true);
        if (request.isInternal === true)
          gateway.knowsBuckets ||= answer.kind === 'read' && request.quorum.rIsExplicit;
        else if (!hasRead || !isClear) gateway.poorReads.set(key, (gateway.poorReads.get(key) ?? 0) + 1);
        this.isStirred = true;
        resolve(answer);
      });
    });
  }
}
