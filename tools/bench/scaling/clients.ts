import { randomInt } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { statusOf } from '../runner/load.ts';

export type Send = (client: number, key: number) => Promise<unknown>;

export interface Tally {
  readonly perSecond: number;
  /** The responses of 429. */
  readonly refused: number;
  /** The status of each other failure. */
  readonly failures: readonly string[];
}

const RETRY_AFTER_MS = 1_000;

/** Returns the status, and unless that is 429, the problem's code and outcome. */
function describe(error: Error): string {
  const status = statusOf(error);
  const fields = Array.from(error.message.matchAll(/"(?:code|outcome)":"(\w+)"/g), ([, value]) => value);
  return status === '429' ? status : [status, ...fields].join(' ');
}

/** The keys that no request is using. A key has one writer at a time, so no put adds a sibling, and no comparison fails. */
export class IdleKeys {
  private readonly keys: number[];

  constructor(count: number) {
    this.keys = Array.from({ length: count }, (_, key) => key);
  }

  take(): number {
    const { keys } = this;
    if (keys.length === 0) throw new Error('there are more clients than keys');
    const at = randomInt(keys.length);
    const key = keys[at] as number;
    keys.copyWithin(at, -1).pop();
    return key;
  }

  give(key: number): void {
    this.keys.push(key);
  }
}

/** Clients that each send a request as soon as they have the last response, or a second or two after a failure. */
export class Clients {
  private readonly statuses: string[] = [];
  private readonly loops: readonly Promise<void>[];
  private isStopped = false;

  constructor(count: number, keys: IdleKeys, send: Send) {
    this.loops = Array.from({ length: count }, (_, client) => this.loop(client, keys, send));
  }

  /** Counts the responses that arrive until `end` settles. */
  async during(end: Promise<unknown>): Promise<Tally> {
    const [first, beganMs] = [this.statuses.length, performance.now()];
    await end;
    const statuses = this.statuses.slice(first);
    const count = (status: string) => statuses.filter((each) => each === status).length;
    return {
      perSecond: (1_000 * count('served')) / (performance.now() - beganMs),
      refused: count('429'),
      failures: statuses.filter((status) => status !== 'served' && status !== '429'),
    };
  }

  /** Waits for the last responses, and returns the failures of the whole time. */
  async stop(): Promise<readonly string[]> {
    this.isStopped = true;
    await Promise.all(this.loops);
    return this.statuses.filter((status) => status !== 'served' && status !== '429');
  }

  private async loop(client: number, keys: IdleKeys, send: Send): Promise<void> {
    while (!this.isStopped) {
      const key = keys.take();
      const status = await send(client, key).then(() => 'served', describe);
      this.statuses.push(status);
      // After any other status, nobody knows what the key holds.
      if (status === 'served' || status === '429') keys.give(key);
      if (status !== 'served') await setTimeout(RETRY_AFTER_MS * (1 + Math.random()));
    }
  }
}
