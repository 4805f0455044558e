import { spawnSync } from 'node:child_process';
import { startCluster } from 'circlet/testing';
import { Command } from 'commander';
import { printTable } from './runner/report.ts';
import { runRounds } from './runner/rounds.ts';

const ROUNDS = 15;

/** How long each call of the built `circlet/testing` takes, compared with starting an empty Node process. */
export const preset = new Command('bench:start-cluster').action(async () => {
  const times = await runRounds(ROUNDS, async (samples) => {
    const timed = async <T>(call: string, run: () => T | Promise<T>): Promise<T> => {
      const beganMs = performance.now();
      const result = await run();
      samples.add(call, performance.now() - beganMs);
      return result;
    };
    await timed('empty Node process', () => spawnSync(process.execPath, ['-e', '']));
    const cluster = await timed('startCluster', startCluster);
    const [name] = cluster.replicas;
    await timed('stopReplica', () => cluster.stopReplica(name));
    await timed('startReplica', () => cluster.startReplica(name));
    await timed('stop', () => cluster.stop());
  });
  printTable(
    `${ROUNDS} rounds`,
    [...times].map(([call, ms]) => ({
      call,
      'median, ms': times.median(call),
      'slowest, ms': Math.max(...ms),
    })),
  );
});
