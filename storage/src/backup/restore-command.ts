import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { identityOf } from '@circlet/shared/adapters/identity.ts';
import { readSecrets } from '@circlet/shared/adapters/secrets.ts';
import { OptionError, readOptions } from '@circlet/shared/config/options.ts';
import { restoreOptions } from '../options.ts';
import { STORE_FILE } from '../sqlite/store-file.ts';
import { findLargerBackup, newestIn } from './backup-directory.ts';
import { BackupUnusable, MANIFEST_FILE, clusterMarkOf } from './manifest.ts';

/** Help for `storage.mjs restore DIR`, which runs before the node starts, in the node's own environment. */
export const RESTORE_HELP = `restore DIR [--if-any] [options]
      Fill an empty data directory from a backup before the node starts. DIR is one backup, or a directory of backups, from which
      this node's newest is used. With --if-any, do nothing if there is no backup, a store exists, or the node has left the cluster.
      Takes --name, --cluster, --secrets-file and --data-dir, or their environment variables.`;

/**
 * The marker, next to its backups, of a node that has left the cluster. It stops `--if-any` from restoring,
 * because the node can only rejoin with an empty store. The node removes it when it runs again.
 */
export const leftFileOf = (backups: string, name: string) => join(backups, `${name}.has-left`);

export async function restore(args: readonly string[]): Promise<void> {
  const [given, ...rest] = args.filter((arg) => arg !== IF_ANY);
  if (given === undefined || given.startsWith('--'))
    throw new OptionError('"restore" needs a directory: one backup, or a directory of backups');
  const { name, cluster, secretsFile, dataDir } = readOptions(restoreOptions, rest, process.env);
  const found = [join(dataDir, STORE_FILE), leftFileOf(given, name)].find((file) => existsSync(file));
  if (args.includes(IF_ANY) && found !== undefined) {
    process.stdout.write(`${found} exists: the data directory stays as it is\n`);
    return;
  }
  const { clusterKey } = readSecrets(secretsFile);
  const isSingleBackup = existsSync(join(given, MANIFEST_FILE));
  const from = isSingleBackup ? given : (await newestIn(given, name))?.path;
  if (from === undefined) {
    const noBackup = `${given} has no complete backup of ${name}`;
    if (!args.includes(IF_ANY))
      throw new BackupUnusable(`${noBackup}: to restore another node's backup, give its full path`);
    process.stdout.write(`${noBackup}: the data directory stays as it is\n`);
    return;
  }
  const clusterMark = clusterMarkOf(identityOf(cluster, clusterKey, 'storage', name));
  // Imported lazily because it loads node:sqlite, which the memory engine does not need.
  const { restoreBackup } = await import('./restore-backup.ts');
  const manifest = await restoreBackup({ from, dataDir, clusterMark, clusterKey });
  const { rows, hints, begun, node } = manifest;
  const origin = node === name ? '' : ` on ${node}`;
  process.stdout.write(
    `restored ${rows + hints} keys from ${from} (begun ${begun}${origin}) to ${dataDir}: start the node, and the other replicas will send it newer data\n`,
  );
  const larger = isSingleBackup ? undefined : await findLargerBackup(given, manifest);
  if (larger !== undefined)
    process.stdout.write(
      `${larger.path} is from an earlier disk and has ${larger.manifest.rows} keys: if all replicas were lost with that disk, empty the data directory and restore that backup instead\n`,
    );
}

const IF_ANY = '--if-any';
