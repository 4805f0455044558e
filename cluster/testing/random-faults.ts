import { setTimeout as delay } from 'node:timers/promises';
import { Prng } from '@circlet/shared/prng.ts';
import {
  afterForwarding,
  cutResponse,
  drop,
  type Fault,
  type FaultProxy,
  loseResponse,
  respond,
} from './fault-proxy.ts';

const KINDS = ['status', 'status', 'stall', 'trickle', 'cut', 'none'] as const;
const COMMON_STATUSES = [200, 302, 400, 401, 403, 404, 409, 412, 500, 502, 521];
const BODIES = ['', '<h1>Sign in</h1>', { code: 'forbidden' }, { message: 'no healthy upstream' }];
const TRICKLE_BYTES = 7;
const TICK_MS = 5;

/**
 * Takes a proxy through phases of faults that a seed chooses. It knows nothing of the clients, so they can be in any
 * language. The seed fixes the phases, but not which request meets which.
 */
export class RandomFaults {
  readonly #proxy: FaultProxy;
  readonly #random: Prng;
  #kind: (typeof KINDS)[number] = 'none';

  /** Create it before the clients open their streams. */
  constructor(proxy: FaultProxy, seed: number) {
    this.#proxy = proxy;
    this.#random = new Prng(seed);
    proxy.relay = (chunks) => this.#relay(chunks);
  }

  /** Goes through every kind of fault in a random order, each for up to `phaseMsMax`, and then ends the faults. */
  async run(phaseMsMax: number): Promise<void> {
    const kinds = [...KINDS];
    while (kinds.length > 0) {
      this.#kind = this.#pick(kinds);
      kinds.splice(kinds.indexOf(this.#kind), 1);
      const faults = Array.from({ length: 16 }, () => this.#drawFault());
      let requests = 0;
      this.#proxy.fault = () => faults[requests++ % faults.length];
      if (this.#kind === 'status' || this.#kind === 'cut') this.#proxy.cut();
      await delay((phaseMsMax * (1 + 3 * this.#random.next())) / 4);
    }
    this.#kind = 'none';
    this.#proxy.next();
  }

  #drawFault(): Fault | undefined {
    if (this.#kind === 'cut') return this.#pick([drop, loseResponse, cutResponse, undefined]);
    const stall: Fault = (forward) => this.#stall().then(forward);
    if (this.#kind === 'stall')
      return this.#pick<Fault>([stall, (forward) => forward().finally(() => this.#stall())]);
    if (this.#kind !== 'status') return undefined;
    const status = this.#pick([this.#pick(COMMON_STATUSES), 200 + (this.#random.u32() % 400)]);
    const page = respond(status, this.#pick(BODIES));
    // Only a 5xx leaves open whether the request was carried out.
    return status >= 500 ? this.#pick([page, afterForwarding(page)]) : page;
  }

  async *#relay(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (let chunk of chunks) {
      for (; this.#kind === 'trickle' && chunk.length > TRICKLE_BYTES; await delay(TICK_MS)) {
        yield chunk.subarray(0, TRICKLE_BYTES);
        chunk = chunk.subarray(TRICKLE_BYTES);
      }
      await this.#stall();
      if (this.#kind === 'cut') {
        yield chunk.subarray(0, chunk.length >> 1);
        return;
      }
      yield chunk;
    }
  }

  async #stall(): Promise<void> {
    while (this.#kind === 'stall') await delay(TICK_MS);
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.u32() % choices.length] as T;
  }
}
