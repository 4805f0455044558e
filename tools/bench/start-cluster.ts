import { spawnSync } from 'node:child_process';
import { startCluster } from 'circlet/testing';

/**
 * `npm run bench:start-cluster`: how long each call of the built `circlet/testing` takes, compared with
 * starting an empty Node process.
 */
const ROUNDS = 15;

const samples = new Map<string, number[]>();

async function timed<T>(label: string, run: () => T | Promise<T>): Promise<T> {
  const beganMs = performance.now();
  const result = await run();
  samples.set(label, [...(samples.get(label) ?? []), performance.now() - beganMs]);
  return result;
}

for (let round = 0; round < ROUNDS; round++) {
  await timed('empty Node process', () => spawnSync(process.execPath, ['-e', '']));
  const cluster = await timed('startCluster', startCluster);
  const [name] = cluster.replicas;
  await timed('stopReplica', () => cluster.stopReplica(name));
  await timed('startReplica', () => cluster.startReplica(name));
  await timed('stop', () => cluster.stop());
}

const column = (ms = Number.NaN) => `${ms.toFixed(0)} ms`.padStart(10);
process.stdout.write(`${`${ROUNDS} rounds`.padEnd(20)}    median   slowest\n`);
for (const [label, times] of samples) {
  const sorted = times.toSorted((a, b) => a - b);
  process.stdout.write(`${label.padEnd(20)}${column(sorted[ROUNDS >> 1])}${column(sorted.at(-1))}\n`);
}
