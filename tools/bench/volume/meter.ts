import { randomBytes, randomInt } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { must } from '@circlet/shared/assert.ts';
import type { Target } from '../peers/target.ts';
import { untilCompiled } from '../peers/warm-up.ts';
import { cpuUs } from '../runner/cpu.ts';
import { measure, type Phase, poissonGapMs, sendUntil, statusOf } from '../runner/load.ts';
import { print } from '../runner/report.ts';
import { runRounds } from '../runner/rounds.ts';
import { quantile } from '../runner/statistics.ts';
import type { Volumes } from './volumes.ts';

export type Settings = Readonly<
  Record<
    'keys' | 'valueBytes' | 'clients' | 'rate' | 'overloadRate' | 'seconds' | 'warmUp' | 'rounds',
    number
  >
>;
type Kind = 'put' | 'get';
type Send = (client: number) => Promise<unknown>;
/** The kinds that it has are equally frequent. */
export type Mix = Readonly<Partial<Record<Kind, Send>>>;

export interface Outcome {
  readonly p99Ms: Readonly<Record<Kind, number>>;
  readonly failures: number;
  /** The figures by their name in a summary. */
  readonly figures: Readonly<Record<string, number>>;
}

/** V8 and the JVM both keep compiling for tens of thousands of requests, on the cores that serve them. */
const JIT_WARM_UPS = 10;
/**
 * The limit of Circlet's own clients. A TLS handshake takes the load generator longer than the time between two
 * requests, so after one slow moment it keeps opening connections until it reaches this limit.
 */
export const CONNECTIONS = 64;
/** Beyond this, a request fails as `unsent`, so that an overloaded store does not leave minutes of backlog. */
const IN_FLIGHT_MAX = 8_192;

/** Sends scheduled requests to one store, and prints a row for each measurement. */
export class Meter {
  readonly target: Target;
  readonly settings: Settings;
  readonly volumes: Volumes;
  readonly value: Buffer;

  constructor(target: Target, settings: Settings, volumes: Volumes) {
    this.target = target;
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
  async warmUp({ put, get }: Required<Mix>): Promise<void> {
    const { warmUp, rate } = this.settings;
    const times = this.target.isCompiledAhead === true ? 1 : JIT_WARM_UPS;
    const run = (_client: number, n: number) => (n % 2 === 0 ? put : get)(n);
    const load = async (pace: Pick<Phase, 'msMax' | 'perSecond'>) => {
      const { errors } = await measure({ clients: 16, operations: Infinity, run, ...pace });
      if (errors.length > 0) this.print('warm-up', `${errors.length} failed: ${String(errors[0])}`);
    };
    await untilCompiled(this.target, () => load({ msMax: 700 * warmUp * times }));
    await load({ msMax: 300 * warmUp, perSecond: rate });
  }

  /** Measures a row in each round, and prints the median and the range of its figures. Returns the last row. */
  async rounds(title: string, mix: Mix): Promise<Outcome> {
    const outcomes: Outcome[] = [];
    const samples = await runRounds(this.settings.rounds, async (ofRounds) => {
      await this.target.compact?.();
      const outcome = await this.row(title, mix);
      outcomes.push(outcome);
      for (const [name, figure] of Object.entries(outcome.figures)) ofRounds.add(name, figure);
    });
    const cells = [...samples.keys()].map((name) => `${name} ${samples.spread(name, 1)}`);
    if (outcomes.length > 1) this.print('  median (range)', ...cells);
    return must(outcomes.at(-1), 'there is a round');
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
    const servers = Object.entries(this.target.servers);
    const cpuBeforeUs = servers.map(([, pids]) => cpuUs(pids));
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
    const costsUs = servers.map(([, pids], i) => (cpuUs(pids) - (cpuBeforeUs[i] ?? 0)) / Math.max(1, served));
    const costUs = costsUs.reduce((sum, us) => sum + us, 0);
    const byRole = servers.map(([role], i) => `${role} ${costsUs[i]?.toFixed(0)}`);
    const diskOps = (this.volumes.operations - before) / Math.max(1, served);
    const statuses = Object.entries(failed).map(([status, each]) => `${each?.length} × ${status}`);
    this.print(
      title,
      `${rate}/s`.padStart(7),
      `put ${percentiles(put)}`,
      `get ${percentiles(get)}`,
      `${diskOps.toFixed(2)} disk ops`,
      `${costUs.toFixed(0)} µs CPU (${byRole.join(', ')})`,
      `${served} served in ${((performance.now() - beganMs) / 1000).toFixed(1)} s`,
      `failed: ${statuses.join(', ') || 'none'}`,
    );
    const p99Ms = { put: quantile(put, 0.99), get: quantile(get, 0.99) };
    const figures = {
      'put p50': quantile(put, 0.5),
      'put p99': p99Ms.put,
      'get p50': quantile(get, 0.5),
      'get p99': p99Ms.get,
      'µs CPU': costUs,
      'disk ops': diskOps,
      failed: sent - served,
    };
    return { p99Ms, failures: sent - served, figures };
  }

  print(title: string, ...cells: readonly string[]): void {
    print([this.target.name.padEnd(9), title.padEnd(18), ...cells].join('  '));
  }
}

export function percentiles(latencies: readonly number[]): string {
  const cells = [0.5, 0.99, 0.999].map((fraction) => quantile(latencies, fraction).toFixed(1));
  return (latencies.length === 0 ? '-' : cells.join(' / ')).padEnd(21);
}
