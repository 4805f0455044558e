import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import type { Prng } from '@circlet/shared/prng.ts';

type Call<Argument = void> = (key: string, argument: Argument) => Promise<unknown>;
type Step = [name: string, perform: () => Promise<void>];

/** A way to use keys whose values are lists of numbers. A missing value or TTL is null, undefined or 0. */
export interface Store {
  readonly get: Call;
  /** Returns the seconds that the value has left. */
  readonly ttl?: Call;
  readonly set?: Call<{ readonly value: number[]; readonly ttl: number | undefined }>;
  /** An update that appends the number and returns the list. */
  readonly add?: Call<number>;
  /** An update that changes nothing and keeps the expiry. */
  readonly rewrite?: Call;
  /** These two return whether the key had a value, if they return a boolean. */
  readonly touch?: Call<number>;
  readonly delete: Call;
  /** The TTL of a write that names none. */
  readonly defaultTtl?: number | undefined;
}

/** TTLs differ by this much, which is longer than a test takes. */
export const TTL_STEP = 1_000;
const STEPS = 8;
/** Leaves the processes enough CPU to restart quickly. */
const PAUSE_MS = 100;

/** Takes one key through random calls, and compares each result with that of a plain variable. */
export class PlainVariable {
  readonly key: string;
  readonly calls: string[] = [];
  readonly #store: Store;
  readonly #random: Prng;
  #value: number[] | undefined;
  #ttl: number | undefined;

  constructor(store: Store, key: string, random: Prng) {
    this.#store = store;
    this.key = key;
    this.#random = random;
  }

  async run(): Promise<void> {
    for (let step = 1; step <= STEPS; step++) {
      const steps = this.#steps(step);
      const [name, perform] = steps[this.#random.u32() % steps.length] as Step;
      this.#note(name);
      await perform();
      // A read before every write would repair the replicas, and hide what the write has missed.
      if (this.#random.next() < 0.5) await this.check();
      await delay(PAUSE_MS);
    }
  }

  async check(): Promise<void> {
    this.#note('get');
    compare('the value', (await this.#store.get(this.key)) ?? undefined, this.#value);
    if (this.#value === undefined || this.#store.ttl === undefined) return;
    const left = Number((await this.#store.ttl(this.key)) ?? 0);
    compare('the TTL', Math.ceil(left / TTL_STEP) * TTL_STEP, this.#ttl ?? 0);
  }

  #note(call: string): void {
    this.calls.push(`${call} at ${Math.round(performance.now())}`);
  }

  /** The calls that the store has, by name. Later steps write other values and TTLs than earlier ones. */
  #steps(step: number): Step[] {
    const { key } = this;
    const { set, add, rewrite, touch, delete: remove, defaultTtl } = this.#store;
    const [value, ttl] = [[100 * step], TTL_STEP * (step + 1)];
    const steps = {
      set: set && (() => this.#become(set(key, { value, ttl: undefined }), value, defaultTtl)),
      'set with a TTL': set && (() => this.#become(set(key, { value, ttl }), value, ttl)),
      expire: set && step === STEPS && (() => this.#expire(set(key, { value, ttl: 1 }), value)),
      add: add && (() => this.#add(add)),
      rewrite: rewrite && this.#value && (async () => void (await rewrite(key))),
      touch: touch && (() => this.#become(this.#finds(touch(key, ttl)), this.#value, ttl)),
      delete: () => this.#become(this.#finds(remove(key)), undefined, undefined),
    };
    return Object.entries(steps).flatMap(([name, perform]) => (perform ? [[name, perform]] : []));
  }

  async #become(
    write: Promise<unknown>,
    value: number[] | undefined,
    ttl: number | undefined,
  ): Promise<void> {
    await write;
    this.#value = value;
    this.#ttl = ttl;
  }

  async #finds(call: Promise<unknown>): Promise<void> {
    const existed = await call;
    if (typeof existed === 'boolean')
      compare('the report that it had a value', existed, this.#value !== undefined);
  }

  async #add(add: Call<number>): Promise<void> {
    const next = (this.#value?.at(-1) ?? -1) + 1;
    if (this.#value === undefined) this.#ttl = this.#store.defaultTtl;
    this.#value = [...(this.#value ?? []), next];
    compare('the result of the update', await add(this.key, next), this.#value);
  }

  /** No older value may come back when this one expires. */
  async #expire(write: Promise<unknown>, value: number[]): Promise<void> {
    await this.#become(write, undefined, undefined);
    const endMs = performance.now() + 30_000;
    for (let found = await this.#store.get(this.key); found; found = await this.#store.get(this.key)) {
      compare('the value before its expiry', found, value);
      assert.ok(performance.now() < endMs, 'the value has not expired');
      await delay(3 * PAUSE_MS);
    }
  }
}

function compare(what: string, found: unknown, expected: unknown): void {
  assert.deepEqual(found, expected, `${what} is ${JSON.stringify(found)}, not ${JSON.stringify(expected)}`);
}
