import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { startLocalCluster } from './local-cluster.ts';

/** The URLs of two coordinators of one cluster. */
export interface HalfUpgraded {
  readonly today: string;
  readonly earlier: string;
  down(): Promise<void>;
}

/** Starts a cluster of the release that is unpacked at `previous`, and upgrades the first of its two coordinators. */
export async function startHalfUpgraded(previous: string): Promise<HalfUpgraded> {
  const root = `${previous}-running`;
  symlinkSync(previous, root);
  const cluster = await startLocalCluster({ root, coordinators: 2 });
  rmSync(root);
  symlinkSync(join(import.meta.dirname, '../..'), root);
  await cluster.supervisor.stop('coordinator-0');
  await cluster.supervisor.start('coordinator-0');
  const [today = '', earlier = ''] = cluster.urls;
  return { today, earlier, down: () => cluster.down() };
}
