import type { AtomicResult } from '@circlet/coordinator/core/atomic/contract.ts';
import type { LockAction } from '@circlet/coordinator/core/locks/contract.ts';
import { must } from '@circlet/shared/assert.ts';
import { prefixEnd } from '@circlet/shared/protocol/coordinator-node/listing.ts';
import { TIMEOUT_MS_DEFAULT } from '@circlet/shared/protocol/limits.ts';
import { type FullKey, fullKey } from '@circlet/shared/ring/key.ts';
import type { Command } from '../../checks/atomic/model.ts';
import { increment } from '../atomic/atomic-story.ts';
import { actionOf, atomicKeyNamed } from '../atomic-calls.ts';
import { idOf } from '../locks/lock-story.ts';
import type { Story } from '../story.ts';
import { submit } from '../transactions/calls.ts';

export const KINDS = [
  'put',
  'get',
  'listing',
  'atomic get',
  'cas',
  'increment',
  'renewal',
  'transaction',
] as const;
export type Kind = (typeof KINDS)[number];

export interface Sample {
  readonly kind: Kind;
  ms: number;
  failure: string | undefined;
}

type Done = (failure: string | undefined) => void;

const BUCKET = 'shop';
const ACCOUNTS = ['account 0', 'account 1', 'account 2'];
const VALUE = 'v'.repeat(256);
const failureOf = (result: { readonly kind: string; readonly failure?: { readonly code: string } }) =>
  result.failure?.code;

/** Eight kinds of request in equal shares, over all coordinators. Nobody retries. */
export class MixedLoad {
  samples: Sample[] = [];
  private readonly story: Story;
  private readonly keys: number;
  private readonly items: string[] = [];
  /** A document or a lock has one request at a time. If all are taken, the request is for a new one. */
  private readonly documents: { readonly name: string; readonly etag?: string | undefined }[] = [];
  private readonly locks: { readonly name: string; readonly holder?: string }[] = [];
  private names = 0;
  private open = 0;
  private isStopped = false;

  /** Creates so many keys of each kind. */
  constructor(story: Story, keys: number) {
    this.story = story;
    this.keys = keys;
    const steps = Array.from({ length: keys }, (_, n): ((done: Done) => void)[] => [
      (done) => this.put(this.anyVia(), done),
      (done) => this.cas(this.anyVia(), done, undefined),
      (done) => this.renew(this.anyVia(), done, undefined),
      ...['counter', ...ACCOUNTS].map(
        (name) => (done: Done) =>
          this.atomic(this.anyVia(), `${name} ${n}`, increment(), (result) => done(failureOf(result))),
      ),
    ]).flat();
    let left = steps.length;
    const next = (): void =>
      steps.pop()?.((failure) => {
        if (failure === undefined) left--;
        next();
      });
    for (let i = 0; i < 8; i++) next();
    must(
      story.world.until(() => left === 0, 60_000),
      'the keys are created',
    );
  }

  get failures(): readonly string[] {
    return this.samples.flatMap(({ kind, failure }) => (failure === undefined ? [] : `${kind} ${failure}`));
  }

  /** Returns the time within which this share of the requests ended, failed ones too. */
  quantileMs(kind: Kind, share: number): number {
    const sorted = this.samples
      .flatMap((each) => (each.kind === kind ? each.ms : []))
      .toSorted((a, b) => a - b);
    return sorted[Math.min(sorted.length - 1, Math.floor(share * sorted.length))] ?? Infinity;
  }

  /** Sends requests at random times, whatever the responses do. */
  arrive(perSecond: number): this {
    const { time, random } = this.story.world;
    time.after((-Math.log(1 - random.next()) * 1_000) / perSecond, () => {
      if (this.isStopped) return;
      this.send();
      this.arrive(perSecond);
    });
    return this;
  }

  /** Starts clients that each send one request after another. */
  loop(clients: number): this {
    const next = (): void => {
      if (!this.isStopped) this.send(() => this.story.world.time.after(0, next));
    };
    for (let i = 0; i < clients; i++) next();
    return this;
  }

  /** Stops sending, and waits for the responses. */
  end(): this {
    this.isStopped = true;
    this.story.world.until(() => this.open === 0, 20_000);
    return this;
  }

  private send(then?: () => void): void {
    const { world } = this.story;
    const sentMs = world.nowMs;
    const sample: Sample = { kind: this.anyOf(KINDS), ms: Infinity, failure: 'no response' };
    this.samples.push(sample);
    this.open++;
    this.request(sample.kind, this.anyVia(), (failure) => {
      this.open--;
      sample.ms = world.nowMs - sentMs;
      sample.failure = failure;
      then?.();
    });
  }

  private request(kind: Kind, via: string, done: Done): void {
    const { story } = this;
    const anyKey = (name: string): string => `${name} ${this.below(this.keys)}`;
    const end = (result: Parameters<typeof failureOf>[0]): void => done(failureOf(result));
    const requests: Record<Kind, () => unknown> = {
      put: () => this.put(via, done),
      get: () =>
        story.get(via, {
          key: keyOf(this.anyOf(this.items)),
          onResponse: ({ response }) => response && end(response),
        }),
      listing: () => this.list(via, done),
      'atomic get': () => this.atomic(via, anyKey('counter'), undefined, end),
      cas: () => this.cas(via, done, this.takeFrom(this.documents)),
      increment: () => this.atomic(via, anyKey('counter'), increment(), end),
      renewal: () => this.renew(via, done, this.takeFrom(this.locks)),
      transaction: () => {
        const commands = ACCOUNTS.map((name) => ({
          key: atomicKeyNamed(anyKey(name), BUCKET),
          command: increment(),
        }));
        submit(story.world, via, commands, { ...this.terms, writer: undefined }, end);
      },
    };
    requests[kind]();
  }

  private put(via: string, done: Done): void {
    const name = `item ${this.story.world.random.u32()}`;
    this.story.put(via, VALUE, {
      key: keyOf(name),
      onResponse: ({ response }) => {
        if (response?.kind === 'written') this.items.push(name);
        done(response === undefined ? 'no response' : failureOf(response));
      },
    });
  }

  private list(via: string, done: Done): void {
    const range = { from: keyOf(`item ${1 + this.below(3)}`), end: prefixEnd(keyOf('item')) };
    this.story.world.list(via, { ...range, limit: 20, r: 2, ...this.terms }, (page) =>
      done(page.kind === 'listed' && page.missing.length === 0 ? undefined : 'incomplete'),
    );
  }

  private cas(via: string, done: Done, document: MixedLoad['documents'][number] | undefined): void {
    const { name, etag } = document ?? { name: `document ${this.names++}` };
    this.atomic(via, name, { kind: 'put', value: this.names, ...(etag && { condition: etag }) }, (result) => {
      if ('etag' in result) this.documents.push({ name, etag: result.etag });
      done(failureOf(result));
    });
  }

  private renew(via: string, done: Done, lock: MixedLoad['locks'][number] | undefined): void {
    const { name, holder } = lock ?? { name: `lock ${this.names++}` };
    const lease = { ttlSeconds: 600, value: undefined };
    const first = { isRepeatable: true, waitMs: 0, takesShortLease: false, reserveMs: undefined };
    const action: LockAction =
      holder === undefined
        ? { kind: 'acquire', contender: idOf(`${this.names}`), ...first, ...lease }
        : { kind: 'renew', holder, ...lease };
    const request = { key: atomicKeyNamed(name, BUCKET), action, atMs: this.story.wallMs };
    this.story.world.submitLock(via, request, ({ result }) => {
      if (result.kind === 'granted') this.locks.push({ name, holder: holder ?? result.holder });
      done(result.kind === 'granted' ? undefined : (failureOf(result) ?? result.kind));
    });
  }

  private atomic(
    via: string,
    name: string,
    command: Command | undefined,
    done: (result: AtomicResult) => void,
  ): void {
    const { world } = this.story;
    const request = { key: atomicKeyNamed(name, BUCKET), action: actionOf(world, command, undefined) };
    world.submitAtomic(via, { ...request, ...this.terms }, ({ result }) => done(result));
  }

  private get terms(): { readonly atMs: number; readonly timeoutMs: number } {
    return { atMs: this.story.wallMs, timeoutMs: TIMEOUT_MS_DEFAULT };
  }

  private takeFrom<T>(free: T[]): T | undefined {
    return free.length === 0 ? undefined : free.splice(this.below(free.length), 1)[0];
  }

  private anyVia(): string {
    return this.anyOf(this.story.world.coordinators);
  }

  private anyOf<T>(all: readonly T[]): T {
    return must(all[this.below(all.length)], 'there is a choice');
  }

  private below(count: number): number {
    return this.story.world.random.u32() % count;
  }
}

function keyOf(name: string): FullKey {
  return fullKey(Buffer.from(BUCKET), Buffer.from(name));
}
