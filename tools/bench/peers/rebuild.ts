import { randomBytes, randomInt } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { must } from '@circlet/shared/assert.ts';
import { cpuUs } from '../runner/cpu.ts';
import { loadUntil } from '../runner/load.ts';
import { print } from '../runner/report.ts';
import type { Samples } from '../runner/rounds.ts';
import type { Target } from './target.ts';

/** The rows that a rebuild adds to the benchmark's table. */
export const REBUILD_ROWS = [
  { name: 'rebuild', title: 'rebuilding a node, per key', metric: 'serverCpuUs' },
  { name: 'rebuild-whole', title: 'the same with the start of its process', metric: 'serverCpuUs' },
  { name: 'rebuild-rate', title: 'keys that it receives', metric: 'perSecond' },
] as const;

export const BUSY_REBUILD_ROW = {
  name: 'busy-rebuild',
  title: 'keys that a new node receives beside requests',
  metric: 'perSecond',
} as const;

const USUAL_MS = 8_000;
/** Below this CPU time per second, the servers of a store are idle. */
const IDLE_US = 150_000;
const IDLE_WITHIN_SECONDS = 300;

/**
 * Replaces a node with an empty one, and measures how the store fills it. CPU counts until all servers are idle
 * again, so that work which a store defers, such as compaction, is included.
 */
export async function rebuild(target: Target, keys: number, samples: Samples): Promise<void> {
  const pids = () => Object.values(target.servers).flat();
  await target.untilHealthy();
  await untilIdle(pids());
  const before = new Map(pids().map((pid) => [pid, cpuUs([pid])]));
  const usedUs = () => pids().reduce((sum, pid) => sum + cpuUs([pid]) - (before.get(pid) ?? 0), 0);
  const refill = await target.wipeNode();
  let transfer: { readonly atMs: number; readonly usedUs: number } | undefined;
  await refill(() => (transfer = { atMs: performance.now(), usedUs: usedUs() }));
  const began = must(transfer, 'the transfer has begun');
  const seconds = (performance.now() - began.atMs) / 1000;
  const idleUs = await untilIdle(pids());
  const wholeUs = (usedUs() - idleUs) / keys;
  const transferUs = wholeUs - began.usedUs / keys;
  samples.add(`${target.name} rebuild`, transferUs);
  samples.add(`${target.name} rebuild-whole`, wholeUs);
  samples.add(`${target.name} rebuild-rate`, keys / seconds);
  print(
    `${`${target.name} rebuild`.padEnd(22)}  ${transferUs.toFixed(0).padStart(5)} µs CPU per key in ${seconds.toFixed(1)} s, ${wholeUs.toFixed(0)} µs with the start`,
  );
}

/** Replaces a node while clients send `rate` requests a second, half of them puts. */
export async function busyRebuild(
  target: Target,
  { keys, valueBytes, rate }: Readonly<Record<'keys' | 'valueBytes' | 'rate', number>>,
  samples: Samples,
): Promise<void> {
  const send = (n: number) =>
    n % 2 === 0 ? target.put(n, randomInt(keys), randomBytes(valueBytes)) : target.get(n, randomInt(keys));
  await target.untilHealthy();
  const usual = await loadUntil(setTimeout(USUAL_MS), rate, send);
  const refill = await target.wipeNode();
  const transfer = Promise.withResolvers<void>();
  const refilled = refill(transfer.resolve);
  await Promise.race([transfer.promise, refilled]);
  const beganMs = performance.now();
  const [load, seconds] = await Promise.all([
    loadUntil(refilled, rate, send),
    refilled.then(() => (performance.now() - beganMs) / 1000),
  ]);
  samples.add(`${target.name} busy-rebuild`, keys / seconds);
  print(
    `${`${target.name} busy-rebuild`.padEnd(22)}  ${seconds.toFixed(1)} s, p99 ${load.p99Ms.toFixed(1)} ms (${usual.p99Ms.toFixed(1)} ms before), ${load.failures} failed`,
  );
}

/** Returns the CPU time of the first idle second. */
async function untilIdle(pids: readonly number[]): Promise<number> {
  for (let second = 0; second < IDLE_WITHIN_SECONDS; second++) {
    const beforeUs = cpuUs(pids);
    await setTimeout(1_000);
    const usedUs = cpuUs(pids) - beforeUs;
    if (usedUs < IDLE_US) return usedUs;
  }
  throw new Error(`the servers were not idle within ${IDLE_WITHIN_SECONDS} s`);
}
