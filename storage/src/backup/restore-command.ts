import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { identityOf } from '@circlet/shared/adapters/identity.ts';
import { readSecrets } from '@circlet/shared/adapters/secrets.ts';
import { OptionError, readOptions } from '@circlet/shared/config/options.ts';
import { restoreOptions } from '../options.ts';
import { STORE_FILE } from '../sqlite/store-file.ts';
import { fullerOf, newestIn } from './backup-directory.ts';
import { BackupUnusable, MANIFEST_FILE, markOf } from './manifest.ts';

/** `storage.mjs restore DIR`, run before the pod starts, with the pod's own environment. */
export const RESTORE_HELP = `restore DIR [--if-any] [options]
      Fill an empty data directory from a backup, before the pod starts: DIR is a backup, or has backups of this pod, of which
      the newest is taken; with --if-any nothing is done where there is none, or a store, or the pod has left the cluster.
      Takes --name, --cluster, --secrets-file and --data-dir, or what the environment says of them.`;

/** Beside the backups of a pod that has left, until it runs again: it can only join with an empty store. */
export const leftFileOf = (backups: string, name: string) => join(backups, `${name}.has-left`);

export async function restore(args: readonly string[]): Promise<void> {
  const [given, ...rest] = args.filter((arg) => arg !== IF_ANY);
  if (given === undefined || given.startsWith('--'))
    throw new OptionError('name the directory of a backup, or of backups, behind "restore"');
  const { name, cluster, secretsFile, dataDir } = readOptions(restoreOptions, rest, process.env);
  const found = [join(dataDir, STORE_FILE), leftFileOf(given, name)].find((file) => existsSync(file));
  if (args.includes(IF_ANY) && found !== undefined) {
    process.stdout.write(`there is ${found}: the data directory stays as it is\n`);
    return;
  }
  const { clusterKey } = readSecrets(secretsFile);
  const isOne = existsSync(join(given, MANIFEST_FILE));
  const from = isOne ? given : (await newestIn(given, name))?.path;
  if (from === undefined) {
    const nothing = `${given} has no whole backup of ${name}`;
    if (!args.includes(IF_ANY))
      throw new BackupUnusable(`${nothing}: name one of another pod, if that is what you want`);
    process.stdout.write(`${nothing}: its data directory stays as it is\n`);
    return;
  }
  const clusterMark = markOf(identityOf(cluster, clusterKey, 'storage', name));
  // Imported here because it loads node:sqlite, which a pod with the memory engine does without.
  const { restoreBackup } = await import('./restore-backup.ts');
  const manifest = await restoreBackup({ from, dataDir, clusterMark, clusterKey });
  const { rows, hints, begun, node } = manifest;
  const of = node === name ? '' : ` of ${node}`;
  process.stdout.write(
    `restored ${rows + hints} keys of ${from} (begun ${begun}${of}) to ${dataDir}: start the pod, and the others give it what is newer\n`,
  );
  const fuller = isOne ? undefined : await fullerOf(given, manifest);
  if (fuller !== undefined)
    process.stdout.write(
      `${fuller.path} is of an earlier disk and has ${fuller.manifest.rows} keys: if all copies were lost with that, empty the directory and restore that one\n`,
    );
}

const IF_ANY = '--if-any';
