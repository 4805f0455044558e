import type { ClientResponse } from '@circlet/coordinator/core/responses.ts';
import { atomicKey } from '@circlet/shared/atomic/key.ts';
import { TIMEOUT_MS_DEFAULT } from '@circlet/shared/protocol/limits.ts';
import { type FullKey, fullKey } from '@circlet/shared/ring/key.ts';
import type { Command } from '../../checks/atomic/model.ts';
import type { WorldOptions } from '../../world/world-options.ts';
import { actionOf } from '../atomic-calls.ts';
import { idOf } from '../locks/lock-story.ts';
import { type RequestOptions, Story } from '../story.ts';
import { submit } from '../transactions/calls.ts';

/** Sends one request, and calls `done` with `ok` or the failure's code. */
export type Send = (app: Application, via: string, done: (outcome: string) => void) => void;

export interface ApplicationOptions {
  readonly bucket: string;
  /** The name of its token. Default: the cluster has none. */
  readonly caller?: string;
  /** The coordinators among which it spreads its requests. Default: p. */
  readonly via?: readonly string[];
}

/** As a client's library does after a 429. */
const RETRY_AFTER_MS = 1_000;
const INCREMENT: Command = { kind: 'patch', edits: [{ op: 'increment', path: [], by: 1 }] };
const text = new TextEncoder();

/** Returns a cluster whose nodes take `syncMs` for each commit, and can write `perSecond` entries. */
export function clusterOf(
  perSecond: number | ((node: string) => number),
  syncMs: number,
  options: Partial<WorldOptions> = {},
): Story {
  const speedOf = typeof perSecond === 'number' ? () => perSecond : perSecond;
  const commitMs = (node: string, entries: number): number =>
    entries === 0 ? 0 : syncMs + (1000 * entries) / speedOf(node);
  const story = new Story({ seed: 1, storage: 3, coordinators: 1, requestsMax: 2_000, commitMs, ...options });
  story.settle();
  return story;
}

/** The clients of one bucket, and what they have seen since {@link forget}. */
export class Application {
  readonly story: Story;
  readonly options: ApplicationOptions;
  /** The number of responses by outcome. */
  counts: Record<string, number> = {};
  private durations: number[] = [];
  private isStopped = false;
  private sent = 0;
  private names = 0;

  constructor(story: Story, options: ApplicationOptions) {
    this.story = story;
    this.options = options;
  }

  get served(): number {
    return this.counts['ok'] ?? 0;
  }

  get failures(): Record<string, number> {
    const { ok: _served, ...failures } = this.counts;
    return failures;
  }

  /** Returns how long that share of the successful requests took at most. */
  percentileMs(share: number): number {
    const sorted = this.durations.toSorted((a, b) => a - b);
    return sorted[Math.min(sorted.length - 1, Math.floor(share * sorted.length))] ?? Number.POSITIVE_INFINITY;
  }

  /** Starts clients that each send their next request when the last has its response. */
  flood(clients: number, send: Send): this {
    const next = (): void =>
      this.send(send, (outcome) => this.story.world.time.after(outcome === 'ok' ? 0 : RETRY_AFTER_MS, next));
    for (let i = 0; i < clients; i++) next();
    return this;
  }

  /** Sends requests on a schedule, whatever the responses do. */
  every(ms: number, send: Send): this {
    if (!this.isStopped) this.story.world.time.after(ms, () => this.every(ms, send).send(send));
    return this;
  }

  send(send: Send, then?: (outcome: string) => void): void {
    if (this.isStopped) return;
    const { world } = this.story;
    const { via = ['p'] } = this.options;
    const sentMs = world.nowMs;
    send(this, via[this.sent++ % via.length] ?? 'p', (outcome) => {
      this.counts[outcome] = (this.counts[outcome] ?? 0) + 1;
      if (outcome === 'ok') this.durations.push(world.nowMs - sentMs);
      then?.(outcome);
    });
  }

  forget(): void {
    this.counts = {};
    this.durations = [];
  }

  stop(): void {
    this.isStopped = true;
  }

  /** Without a name, each key is new. */
  key(name = `key ${this.names++}`): FullKey {
    return fullKey(text.encode(this.options.bucket), text.encode(name));
  }

  atomicKey(name = `key ${this.names++}`): FullKey {
    return atomicKey(text.encode(this.options.bucket), text.encode(name));
  }
}

function outcomeOf(result: { readonly kind: string; readonly failure?: { readonly code: string } }): string {
  return result.failure?.code ?? 'ok';
}

export function putWith(options: RequestOptions, value = 'v'): Send {
  return (app, via, done) =>
    app.story.put(via, value, {
      key: app.key(),
      caller: app.options.caller,
      onResponse: ({ response }) => done(outcomeOf(response as ClientResponse)),
      ...options,
    });
}

export const put = putWith({});

export const get: Send = (app, via, done) =>
  app.story.get(via, {
    key: app.key(),
    caller: app.options.caller,
    onResponse: ({ response }) => done(outcomeOf(response as ClientResponse)),
  });

/** Overwrites one key of an `lww` bucket. */
export const overwrite: Send = (app, via, done) =>
  app.story.put(via, 'v', {
    key: app.key('one'),
    isLww: true,
    caller: app.options.caller,
    onResponse: ({ response }) => done(outcomeOf(response as ClientResponse)),
  });

/** Without a name, each increment is of a new counter. */
export function increment(name?: string): Send {
  return (app, via, done) => {
    const { world, wallMs: atMs } = app.story;
    const { caller } = app.options;
    const action = actionOf(world, INCREMENT, undefined);
    const request = { caller, key: app.atomicKey(name), action, atMs, timeoutMs: TIMEOUT_MS_DEFAULT };
    world.submitAtomic(via, request, ({ result }) => done(outcomeOf(result)));
  };
}

/** Acquires a new lock, for which it would wait. */
export const acquire: Send = (app, via, done) => {
  const { world, wallMs: atMs } = app.story;
  const action = {
    kind: 'acquire',
    contender: idOf('a'),
    isRepeatable: true,
    waitMs: 1_000,
    takesShortLease: false,
    reserveMs: undefined,
    ttlSeconds: 600,
    value: undefined,
  } as const;
  const request = { caller: app.options.caller, key: app.atomicKey(), action, atMs };
  world.submitLock(via, request, ({ result }) => done(outcomeOf(result)));
};

/** Increments the named counters, and so many new ones, in one transaction. */
export function transaction(newKeys: number, ...names: readonly string[]): Send {
  return (app, via, done) => {
    const { world, wallMs: atMs } = app.story;
    const keys = [
      ...Array.from({ length: newKeys }, () => app.atomicKey()),
      ...names.map((name) => app.atomicKey(name)),
    ];
    const terms = { caller: app.options.caller, writer: undefined, atMs, timeoutMs: TIMEOUT_MS_DEFAULT };
    submit(
      world,
      via,
      keys.map((key) => ({ key, command: INCREMENT })),
      terms,
      (result) => done(outcomeOf(result)),
    );
  };
}
