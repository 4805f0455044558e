import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { freePorts } from '../src/free-ports.ts';
import { type ClusterShape, type Layout, planLayout } from '../src/layout.ts';
import { findNatsServer, NATS_SERVER_MISSING } from '../src/nats-server.ts';
import { Supervisor } from '../src/supervisor.ts';

/**
 * A temporary cluster of real processes for a test, an example or a benchmark. It leaves no process or file
 * behind.
 */
export interface LocalCluster {
  readonly supervisor: Supervisor;
  readonly layout: Layout;
  /** Base URLs of the coordinators. */
  readonly urls: readonly string[];
  pid(name: string): number;
  /** Returns the pids of the pods and NATS servers that are running. */
  pids(): readonly number[];
  /** Restarts the founders, coordinators and NATS on their data and ports, under a new supervisor. */
  restart(settings: Pick<ClusterShape, 'env' | 'envOfRole' | 'natsAuthorization'>): Promise<void>;
  /** Stops everything and removes the data. */
  down(): Promise<void>;
}

export async function startLocalCluster(
  shape: Partial<Omit<ClusterShape, 'dataDir' | 'port'>>,
): Promise<LocalCluster> {
  const natsServer = findNatsServer();
  if (natsServer === undefined) throw new Error(NATS_SERVER_MISSING);
  const dataDir = mkdtempSync(join(tmpdir(), 'circlet-'));
  // A pod that was just killed can still complete the creation of a file.
  const removeData = () => rmSync(dataDir, { recursive: true, force: true, maxRetries: 5 });
  const cancelRemoval = atExit(removeData);
  const coordinators = shape.coordinators ?? 1;
  const port = await consecutivePorts(coordinators);
  const layout = await planLayout({
    dataDir,
    port,
    storage: 3,
    coordinators,
    nats: 1,
    zones: 1,
    replicas: 3,
    vnodes: 256,
    ...shape,
  });
  let supervisor = new Supervisor(layout, natsServer);
  const cancelKill = atExit(() => supervisor.killAll());
  await supervisor.up().catch((error: unknown) => {
    // Left running until the exit, the processes would slow down every later test.
    supervisor.killAll();
    throw error;
  });
  return {
    get supervisor() {
      return supervisor;
    },
    layout,
    urls: layout.coordinators.map((coordinator) => `http://127.0.0.1:${coordinator.port}`),
    pid: (name) => supervisor.pidOf(name),
    pids: () => supervisor.pids(),
    restart: async (settings) => {
      await supervisor.down();
      supervisor = new Supervisor({ ...layout, shape: { ...layout.shape, ...settings } }, natsServer);
      await supervisor.up();
    },
    down: async () => {
      await supervisor.down();
      cancelKill();
      removeData();
      cancelRemoval();
    },
  };
}

/** Returns the first of `count` consecutive free ports. */
async function consecutivePorts(count: number): Promise<number> {
  for (let tries = 0; tries < 50; tries++) {
    const ports = await freePorts(count);
    const [first = 0] = ports;
    if (ports.every((port, i) => port === first + i)) return first;
  }
  throw new Error(`no ${count} consecutive free ports on 127.0.0.1`);
}
