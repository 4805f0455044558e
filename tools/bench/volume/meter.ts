import { randomBytes, randomInt } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import type { Target } from '../peers/target.ts';
import { measure, poissonGapMs, sendUntil } from '../runner/load.ts';
import { print } from '../runner/report.ts';
import { quantile } from '../runner/statistics.ts';
import type { Volumes } from './volumes.ts';

export type Settings = Readonly<
  Record<'keys' | 'valueBytes' | 'clients' | 'rate' | 'overloadRate' | 'seconds' | 'warmUp', number>
>;
type Kind = 'put' | 'get';
type Send = (client: number) => Promise<unknown>;
/** The kinds that it has are equally frequent. */
export type Mix = Readonly<Partial<Record<Kind, Send>>>;

export interface Outcome {
  readonly p99Ms: Readonly<Record<Kind, number>>;
  readonly failures: number;
}

export const CONNECTIONS = 256;
/** Beyond this, a request fails as `unsent`, so that an overloaded store does not leave minutes of backlog. */
const IN_FLIGHT_MAX = 8_192;

/** Sends scheduled requests to one store, and prints a row for each measurement. */
export class Meter {
  readonly name: string;
  readonly settings: Settings;
  readonly volumes: Volumes;
  readonly value: Buffer;

  constructor(name: string, settings: Settings, volumes: Volumes) {
    this.name = name;
    this.settings = settings;
    this.volumes = volumes;
    this.value = randomBytes(settings.valueBytes);
  }

  overwrites(store: Pick<Target, 'put' | 'get'>): Required<Mix> {
    return {
      put: (client) => store.put(client, randomInt(this.settings.keys), this.value),
      get: (client) => store.get(client, randomInt(this.settings.keys)),
    };
  }

  /** Compiles the servers' code in a closed loop, and then lets them catch up at the usual rate. */
  async warmUp({ put, get }: Required<Mix>, times = 1): Promise<void> {
    const { warmUp, rate } = this.settings;
    // It uses every connection, or a row would begin with hundreds of handshakes.
    const run = (_client: number, n: number) => (n % 2 === 0 ? put : get)(n);
    for (const pace of [{ msMax: 700 * warmUp * times }, { msMax: 300 * warmUp, perSecond: rate }]) {
      const { errors } = await measure({ clients: 16, operations: Infinity, run, ...pace });
      if (errors.length > 0) this.print('warm-up', `${errors.length} failed: ${String(errors[0])}`);
    }
  }

  /** Latency counts from the time at which a request was due, and only for requests that succeed. */
  async row(
    title: string,
    mix: Mix,
    rate = this.settings.rate,
    end: Promise<unknown> = setTimeout(1000 * this.settings.seconds),
  ): Promise<Outcome> {
    const kinds = Object.entries(mix);
    const results: string[] = [];
    let [sent, inFlight] = [0, 0];
    const send = async () => {
      const n = sent++;
      results[n] = 'unsent';
      if (inFlight === IN_FLIGHT_MAX) return;
      const [kind, request] = kinds[randomInt(kinds.length)] as [Kind, Send];
      inFlight++;
      results[n] = await request(n).then(() => kind, statusOf);
      inFlight--;
    };
    const [before, beganMs] = [this.volumes.operations, performance.now()];
    const arrivals = await sendUntil(end, () => poissonGapMs(rate), send);
    const {
      put = [],
      get = [],
      ...failed
    } = Object.groupBy(
      arrivals.map(({ dueMs, doneMs }) => doneMs - dueMs),
      (_, n) => String(results[n]),
    );
    const served = put.length + get.length;
    const statuses = Object.entries(failed).map(([status, each]) => `${each?.length} × ${status}`);
    this.print(
      title,
      `${rate}/s`.padStart(7),
      `put ${percentiles(put)}`,
      `get ${percentiles(get)}`,
      `${((this.volumes.operations - before) / Math.max(1, served)).toFixed(2)} disk ops`,
      `${served} served in ${((performance.now() - beganMs) / 1000).toFixed(1)} s`,
      `failed: ${statuses.join(', ') || 'none'}`,
    );
    return { p99Ms: { put: quantile(put, 0.99), get: quantile(get, 0.99) }, failures: sent - served };
  }

  print(title: string, ...cells: readonly string[]): void {
    print([this.name.padEnd(9), title.padEnd(18), ...cells].join('  '));
  }
}

export function percentiles(latencies: readonly number[]): string {
  const cells = [0.5, 0.99, 0.999].map((fraction) => quantile(latencies, fraction).toFixed(1));
  return (latencies.length === 0 ? '-' : cells.join(' / ')).padEnd(21);
}

/** The HTTP status, or else the code of a driver's error. */
function statusOf({ message, code }: Error & { readonly code?: string | number }): string {
  return /^status (\d+)/.exec(message)?.[1] ?? (code === undefined ? message.slice(0, 40) : `code ${code}`);
}
