import { must } from '@circlet/shared/assert.ts';
import type { Story } from '../story.ts';
import { type RequestKind, REQUESTS } from './requests.ts';

/** The defaults of the clients, and the coordinator's `Retry-After`. */
const RETRY = { attempts: 6, baseMs: 100, maxMs: 2_000, afterMs: 1_000 };

/** The responses in a period. */
export interface Responses {
  readonly served: number;
  /** The number of failed tries, by kind of request and code. */
  readonly failures: Readonly<Record<string, number>>;
  readonly medianMs: number;
  readonly longestMs: number;
}

/** An application that spreads a mix of requests over all coordinators, and retries as the clients do. */
export class Load {
  readonly story: Story;
  private readonly kinds: readonly RequestKind[];
  private readonly timeoutMs: number;
  private calls = 0;
  private durations: number[] = [];
  private failures: Record<string, number> = {};

  constructor(story: Story, kinds: readonly RequestKind[], timeoutMs: number) {
    this.story = story;
    this.kinds = kinds;
    this.timeoutMs = timeoutMs;
  }

  /** Makes calls at random times, whatever the responses do. */
  arrive(perSecond: number): this {
    const { time, random } = this.story.world;
    time.after((-Math.log(1 - random.next()) * 1_000) / perSecond, () => {
      this.call();
      this.arrive(perSecond);
    });
    return this;
  }

  /** Starts a client that makes one call after another. */
  loop(): void {
    this.call(() => this.story.world.time.after(0, () => this.loop()));
  }

  call(then?: () => void): void {
    const { story, timeoutMs } = this;
    const { world } = story;
    const number = this.calls++;
    const kind = this.anyOf(this.kinds);
    const send = (attempt: number): void => {
      const sentMs = world.nowMs;
      const via = this.anyOf(world.coordinators);
      REQUESTS[kind]({
        story,
        via,
        number,
        timeoutMs,
        isRetry: attempt > 1,
        done: ({ failure }) => {
          if (failure === undefined) this.durations.push(world.nowMs - sentMs);
          else this.countFailure(`${kind} ${failure.code}`);
          if (failure === undefined || attempt === RETRY.attempts) return then?.();
          const ceilingMs = Math.min(RETRY.maxMs, RETRY.baseMs * 2 ** (attempt - 1));
          const afterMs = failure.code === 'overloaded' ? RETRY.afterMs : 0;
          world.time.after(afterMs + (ceilingMs * (1 + world.random.next())) / 2, () => send(attempt + 1));
        },
      });
    };
    send(1);
  }

  /** Runs the cluster for this long. */
  observe(ms: number): Responses {
    this.durations = [];
    this.failures = {};
    this.story.world.run(ms);
    const sorted = this.durations.toSorted((a, b) => a - b);
    const medianMs = Math.ceil(sorted[sorted.length >> 1] ?? Infinity);
    return {
      served: sorted.length,
      failures: { ...this.failures },
      medianMs,
      longestMs: Math.ceil(sorted.at(-1) ?? Infinity),
    };
  }

  private countFailure(name: string): void {
    this.failures[name] = (this.failures[name] ?? 0) + 1;
  }

  private anyOf<T>(all: readonly T[]): T {
    return must(all[this.story.world.random.u32() % all.length], 'there is a choice');
  }
}
