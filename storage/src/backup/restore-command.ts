import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { identityOf } from '@circlet/shared/adapters/identity.ts';
import { readSecrets } from '@circlet/shared/adapters/secrets.ts';
import { foundingConfig } from '@circlet/shared/config/cluster-options.ts';
import { OptionError, type OptionValues, readOptions } from '@circlet/shared/config/options.ts';
import { rangeOf } from '@circlet/shared/merkle/range.ts';
import { planPlacement } from '@circlet/shared/placement/planner.ts';
import type { Locator } from '../core/store/store.ts';
import { hasDeparted } from '../departure.ts';
import { restoreOptions } from '../options.ts';
import { STORE_FILE } from '../sqlite/store-file.ts';
import { backupsOf, type Catalog, clusterBackupsIn, type NodeBackup } from './catalog.ts';
import { BackupUnusable, CLUSTER_BACKUP_NAME, clusterMarkOf, leftMarkerOf } from './manifest.ts';
import { BackupOutlived, bytesIn, findBackup, type Found, locationOf } from './read-backup.ts';
import type { FillOptions } from './restore-backup.ts';

/** Help for `storage.mjs restore`, which runs before the node starts, in the node's own environment. */
export const RESTORE_HELP = `restore BACKUP... [--if-any] [options]
      Fill an empty data directory before the node starts. BACKUP is a path or an s3:// URL:
        LOCATION              this node's newest backup there
        LOCATION/NODE-TIME    one node's backup
        LOCATION/TIME         a cluster backup. Each of the --initial-members takes the keys that it will own in a new cluster.
      Several backups of nodes are restored like a cluster backup. With --if-any, do nothing if a store exists, the node has left
      the cluster, or it has nothing to restore. Takes --name, --cluster, --secrets-file, --data-dir, --initial-members, --vnodes
      and --replicas, or their environment variables.`;

type Options = OptionValues<typeof restoreOptions>;

const IF_ANY = '--if-any';
const PROGRESS_EVERY_MS = 5_000;

const mib = (count: number): number => Math.round(count / 2 ** 20);
const foundersOf = ({ initialMembers }: Options) => initialMembers.map((member) => member.split('=')[0]);
const say = (line: string): void => void process.stdout.write(`${line}\n`);
const skip = (why: string): void => say(`${why}: the data directory stays as it is`);

export async function restore(args: readonly string[]): Promise<void> {
  const words = args.filter((arg) => arg !== IF_ANY);
  const flagsAt = words.findIndex((word) => word.startsWith('--'));
  const given = flagsAt < 0 ? words : words.slice(0, flagsAt);
  const [first] = given;
  if (first === undefined)
    throw new OptionError('"restore" needs a path or URL: one backup, or a directory of backups');
  const options = readOptions(restoreOptions, words.slice(given.length), process.env);
  const ifAny = args.includes(IF_ANY);
  const isOfCluster = given.length > 1 || CLUSTER_BACKUP_NAME.test(first.split('/').findLast(Boolean) ?? '');
  // Imported lazily because it loads node:sqlite, which the memory engine does not need.
  if (isOfCluster) (await import('./restore-backup.ts')).removeBlankStore(options.dataDir);
  // A node that has its store must start even while the backups cannot be reached.
  const store = join(options.dataDir, STORE_FILE);
  if (ifAny && existsSync(store)) return skip(`${store} exists`);
  if (ifAny && hasDeparted(options.dataDir)) return skip(`${options.name} has left the cluster`);
  if (
    ifAny &&
    isOfCluster &&
    options.initialMembers.length > 0 &&
    !foundersOf(options).includes(options.name)
  )
    return skip(`${options.name} is not among the --initial-members, and joins the cluster instead`);
  let found: readonly Found[];
  try {
    found = await Promise.all(given.map(findBackup));
  } catch (error) {
    // A setting that was left behind after a restore must not keep a node with a lost disk from its refill.
    if (ifAny && error instanceof BackupOutlived) return skip(error.message);
    throw error;
  }
  const [only] = found;
  if (found.length === 1 && only?.kind === 'repository')
    return await restoreNewest(only.catalog, options, ifAny);
  const parts = found.flatMap((each, i) => {
    if (each.kind === 'repository') throw new BackupUnusable(`${given[i]} is not a backup`);
    return each.parts;
  });
  if (found.length === 1 && only?.kind === 'node') return await restoreNode(only.parts[0], options);
  await restoreShare(parts, options);
}

async function restoreNewest(catalog: Catalog, options: Options, ifAny: boolean): Promise<void> {
  const { name } = options;
  const { repository } = catalog;
  const names = await repository.list('');
  if (ifAny && names.includes(leftMarkerOf(name)))
    return skip(`${repository.locationOf(leftMarkerOf(name))} exists`);
  const newest = await catalog.newestOf(name);
  if (newest === undefined) {
    const noBackup = `${repository.locationOf('')} has no complete backup of ${name}`;
    if (ifAny) return skip(noBackup);
    throw new BackupUnusable(`${noBackup}: to restore another node's backup, give its full path`);
  }
  const all = await catalog.all();
  const last = clusterBackupsIn(all).findLast(({ missing }) => missing.length === 0);
  // The node was no member then, and could not join with rows in its store.
  if (ifAny && last !== undefined && newest.folder < `${name}-${last.name}`)
    return skip(`the cluster backup ${last.name} is newer than every backup of ${name}`);
  // If all nodes come here, the founders must not start a cluster on their share of the keys. For a backup that a node
  // made alone the members are a guess, which may overrule only a restore that nobody watches.
  const guessed = all
    .map(({ manifest }) => manifest.node)
    .filter((node) => !names.includes(leftMarkerOf(node)));
  const members = newest.manifest.partOf?.nodes ?? (ifAny ? guessed : []);
  await restoreNode(
    newest,
    options,
    members.some((node) => !foundersOf(options).includes(node)),
  );
  // A node that restarted empty backs up its empty store too.
  const { disk, rows } = newest.manifest;
  const larger = backupsOf(name, all).findLast(
    ({ manifest }) => manifest.disk !== disk && manifest.rows > rows,
  );
  if (larger !== undefined)
    say(
      `${locationOf(larger)} is from an earlier disk and has ${larger.manifest.rows} keys: if all replicas were lost with that disk, empty the data directory and restore that backup instead`,
    );
}

async function restoreNode(backup: NodeBackup, options: Options, isOnlyToRejoin = false): Promise<void> {
  const founders = foundersOf(options);
  const before = otherReplicasOf([backup], options);
  // With another N, keys have other owners. They would report them as not found until the rows arrived as hints.
  const wouldHideKeys = before !== undefined && options.replicas < founders.length;
  const keys = await fill([backup], options, { isOnlyToRejoin: isOnlyToRejoin || wouldHideKeys });
  const { begun, node } = backup.manifest;
  const origin = node === options.name ? '' : ` on ${node}`;
  say(
    `restored ${keys} keys from ${locationOf(backup)} (begun ${begun}${origin}) to ${options.dataDir}: start the node, and the other replicas will send it newer data`,
  );
  if (before === undefined || isOnlyToRejoin || !founders.includes(options.name)) return;
  const cannotFound =
    'The node can rejoin a running cluster. To found one, restore the whole cluster backup instead.';
  warnOfReplicas(before, options, wouldHideKeys ? cannotFound : foundsOtherReplicas(before, options));
}

/** Every founder reads all parts, so each has its keys before the cluster serves, and all refuse a damaged part alike. */
async function restoreShare(parts: readonly NodeBackup[], options: Options): Promise<void> {
  const { name, cluster, initialMembers, vnodes, replicas, dataDir } = options;
  const config = foundingConfig(cluster, initialMembers, vnodes, replicas);
  if (config === undefined || !foundersOf(options).includes(name))
    throw new OptionError(
      `${name} is not among the --initial-members, which restore a cluster. Other nodes join it afterwards`,
    );
  const isOwned = planPlacement(undefined, config.members, config).map((owners) => owners.includes(name));
  const includes = ({ prefix }: Locator): boolean => isOwned[rangeOf(prefix, 0, vnodes).vnode] === true;
  const keys = await fill(parts, options, { includes });
  say(
    `restored ${keys} keys from the backups of ${parts.length === 1 ? '1 node' : `${parts.length} nodes`} to ${dataDir}: restore the other initial members, and start all with the same --initial-members, --vnodes and --replicas`,
  );
  const before = otherReplicasOf(parts, options);
  if (before !== undefined) warnOfReplicas(before, options, foundsOtherReplicas(before, options));
}

/**
 * Returns the N of the backups if it differs from the setting, which a change of N leaves behind. Only the parts of a
 * cluster backup record it.
 */
function otherReplicasOf(parts: readonly NodeBackup[], { replicas }: Options): number | undefined {
  const recorded = parts.map(({ manifest }) => manifest.partOf?.replicas).find((n) => n !== undefined);
  return recorded === replicas ? undefined : recorded;
}

function warnOfReplicas(before: number, { replicas }: Options, effect: string): void {
  process.stderr.write(
    `warning: the backup was made with N=${before}, and --replicas is ${replicas}. ${effect}\n`,
  );
}

const foundsOtherReplicas = (before: number, { replicas }: Options): string =>
  `A cluster that is founded on it has all its keys, and N=${replicas}: "circlet cluster plan replicas ${before}" changes that.`;

async function fill(
  parts: readonly NodeBackup[],
  { name, cluster, secretsFile, dataDir }: Options,
  how: Pick<FillOptions, 'includes' | 'isOnlyToRejoin'>,
): Promise<number> {
  const { clusterKey } = readSecrets(secretsFile);
  const clusterMark = clusterMarkOf(identityOf(cluster, clusterKey, 'storage', name));
  const { restoreBackup } = await import('./restore-backup.ts');
  const total = bytesIn(parts);
  let shownMs = performance.now();
  const progress = (bytes: number): void => {
    if (performance.now() - shownMs < PROGRESS_EVERY_MS) return;
    shownMs = performance.now();
    process.stderr.write(`read ${mib(bytes)} of ${mib(total)} MiB (${Math.floor((100 * bytes) / total)}%)\n`);
  };
  return await restoreBackup({ parts, dataDir, clusterMark, clusterKey, progress, ...how });
}
