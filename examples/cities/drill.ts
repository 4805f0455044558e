import { execFile } from 'node:child_process';
import { copyFileSync, mkdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { freePorts } from '@circlet/cluster/free-ports.ts';
import { type Layout, planLayout } from '@circlet/cluster/layout.ts';
import { findNatsServer } from '@circlet/cluster/nats-server.ts';
import { Supervisor } from '@circlet/cluster/supervisor.ts';
import type { LocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { must } from '@circlet/shared/assert.ts';
import { atExit } from '@circlet/shared/testing/at-exit.ts';

export interface DrillReport {
  /** The keys of the bucket in the drill, after its restore and after the delete. */
  readonly restored: number;
  readonly left: number;
  /** The node that lost its disk was given the drill's backup, and dropped its rows. */
  readonly hasDroppedForeignRows: boolean;
}

export const CIRCLET = fileURLToPath(new URL('../../cli/bin/circlet.mjs', import.meta.url));

/**
 * Backs the cluster up, and rehearses a restore carelessly: with the same name, secrets and backup location. The drill
 * deletes the bucket and makes a backup. The first cluster then loses a disk, and restores the newest backup onto it.
 */
export async function drillAndLoseDisk(
  { layout, supervisor }: LocalCluster,
  bucket: string,
  say: (line: string) => void,
): Promise<DrillReport> {
  const made = await circlet(layout, 'backup', '--all', '-o', 'json');
  const { name } = must((JSON.parse(made) as { backups: { name: string }[] }).backups[0], 'a cluster backup');
  say(`backed up as ${name}; restoring it in a drill, which deletes the bucket and backs up`);
  const counts = await drill(layout, name, bucket);

  say('storage-0 of the first cluster loses its disk, and restores the newest backup');
  await supervisor.kill('storage-0');
  rmSync(join(layout.shape.dataDir, 'storage-0'), { recursive: true });
  await supervisor.restore('storage-0');
  await supervisor.start('storage-0');
  await circlet(layout, 'wait', '--for', '5m');
  const log = readFileSync(join(layout.shape.dataDir, 'logs/storage-0.log'), 'utf8');
  return { ...counts, hasDroppedForeignRows: log.includes('foreign_rows_dropped') };
}

async function drill(
  original: Layout,
  backup: string,
  bucket: string,
): Promise<Pick<DrillReport, 'restored' | 'left'>> {
  const dataDir = join(original.shape.dataDir, 'drill');
  const backups = join(original.shape.dataDir, 'backups');
  const [port = 0] = await freePorts(1);
  mkdirSync(dataDir);
  const layout = await planLayout({
    ...original.shape,
    dataDir,
    port,
    storage: 1,
    coordinators: 1,
    replicas: 1,
  });
  copyFileSync(original.secretsFile, layout.secretsFile);
  symlinkSync(backups, join(dataDir, 'backups'));
  const supervisor = new Supervisor(layout, must(findNatsServer(), 'nats-server'));
  const cancelKill = atExit(() => supervisor.killAll());
  const count = async (): Promise<number> => (await circlet(layout, 'ls', bucket)).split('\n').length - 1;
  try {
    await supervisor.restore('storage-0', join(backups, backup));
    await supervisor.up();
    await circlet(layout, 'wait', '--for', '5m');
    const restored = await count();
    await circlet(layout, 'delete', bucket, '--all', '--yes');
    await circlet(layout, 'backup', '--all');
    return { restored, left: await count() };
  } finally {
    await supervisor.down();
    cancelKill();
  }
}

async function circlet({ coordinators }: Layout, ...args: readonly string[]): Promise<string> {
  const { port, adminPort } = must(coordinators[0], 'a coordinator');
  const env = { CIRCLET_URL: `http://127.0.0.1:${port}`, CIRCLET_ADMIN: `http://127.0.0.1:${adminPort}` };
  const running = promisify(execFile)(process.execPath, [CIRCLET, ...args], { env, maxBuffer: 2 ** 26 });
  return (await running.finally(atExit(() => running.child.kill('SIGKILL')))).stdout;
}
