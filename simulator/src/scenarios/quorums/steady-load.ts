import { TIMEOUT_MS_DEFAULT } from '@circlet/shared/protocol/limits.ts';
import { actionOf, atomicKeyNamed } from '../atomic-calls.ts';
import { keyNamed, type Story } from '../story.ts';

export type WriteKind = 'plain' | 'atomic';

/** Writes new keys through the coordinator p on a schedule, whatever the responses do. */
export class SteadyLoad {
  /** The responses by kind, or by failure code and outcome. */
  readonly counts: Record<string, number> = {};
  slowestMs = 0;
  /** The fewest nodes that the coordinator could use at any time. */
  usableMin = Number.POSITIVE_INFINITY;
  private readonly story: Story;
  private readonly kind: WriteKind;
  private sent = 0;

  constructor(story: Story, kind: WriteKind) {
    this.story = story;
    this.kind = kind;
  }

  run(perSecond: number, ms: number): void {
    const { world } = this.story;
    for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += 10) {
      for (let i = 0; i < perSecond / 100; i++) this.send(`key ${this.sent++}`);
      world.run(10);
      this.usableMin = Math.min(this.usableMin, world.usable('p').length);
    }
  }

  /** Runs until every write has its response. */
  finish(): void {
    this.run(0, TIMEOUT_MS_DEFAULT + 10);
  }

  private send(name: string): void {
    const { story } = this;
    const { world } = story;
    const sentMs = world.monoMs('p');
    const count = (result?: {
      kind: string;
      failure?: { code: string; outcome?: string | undefined };
    }): void => {
      const label = result?.failure
        ? `${result.failure.code}, ${result.failure.outcome}`
        : String(result?.kind);
      this.counts[label] = (this.counts[label] ?? 0) + 1;
      this.slowestMs = Math.max(this.slowestMs, world.monoMs('p') - sentMs);
    };
    if (this.kind === 'plain') {
      story.put('p', 'v', { key: keyNamed(name), onResponse: ({ response }) => count(response) });
      return;
    }
    const action = actionOf(world, { kind: 'put', value: 1 }, undefined);
    const request = { key: atomicKeyNamed(name), action, atMs: story.wallMs, timeoutMs: TIMEOUT_MS_DEFAULT };
    world.submitAtomic('p', request, ({ result }) => count(result));
  }
}
