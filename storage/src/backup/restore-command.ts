import { join } from 'node:path';
import { COVERED_BY_OTHER_PARTS } from '@circlet/shared/api/backup-gaps.ts';
import { identityOf } from '@circlet/shared/io/identity.ts';
import { readSecrets } from '@circlet/shared/io/secrets.ts';
import { foundingConfig } from '@circlet/shared/config/cluster-options.ts';
import {
  argumentsFor,
  givenOptions,
  helpText,
  OptionError,
  type OptionValues,
  readOptions,
} from '@circlet/shared/config/options.ts';
import { rangeOf } from '@circlet/shared/merkle/range.ts';
import { planPlacement } from '@circlet/shared/placement/planner.ts';
import type { Locator } from '../core/store/store.ts';
import { hasDeparted } from '../departure.ts';
import { engineFor, hasStore } from '../engines/data-directory.ts';
import { restoreOnlyOptions, restoreOptions, storageOptions } from '../options.ts';
import { clusterMarkOf } from './manifest.ts';
import { parseClusterBackupPath } from './names.ts';
import { gapsIn, locationOf, type NodeBackup } from './read-backup.ts';
import { openRepository, sourceEnvironment } from './repository/open.ts';
import type { FillOptions } from './restore-backup.ts';
import { planRestore, type RestorePlan } from './restore-plan.ts';

/** Help for `storage.mjs restore`, which runs before the node starts, in the node's own environment. */
export const RESTORE_HELP = `restore BACKUP... [--if-any] [options]
      Fill an empty data directory before the node starts. BACKUP is a path or an s3:// URL, which is only read:
        LOCATION              this node's newest backup there
        LOCATION/NODE-TIME    one node's backup
        LOCATION/TIME         a cluster backup. Each of the --initial-members takes the keys that it will own in a new cluster.
      Several backups of nodes are restored like a cluster backup. With --if-any, do nothing if a store exists, the node has left
      the cluster, it has nothing to restore, or the cluster was restored and has made backups since. Takes the node's options,
      of which --replicas defaults to the backup's N, and these:
${helpText(restoreOnlyOptions)}`;

type Options = OptionValues<typeof restoreOptions>;

const IF_ANY = '--if-any';

const foundersOf = ({ initialMembers }: Options): string[] =>
  initialMembers.map((each) => each.replace(/=.*/, ''));
const say = (line: string): void => void process.stdout.write(`${line}\n`);
const skip = (why: string): void => say(`${why}: the data directory stays as it is`);

export async function restore(args: readonly string[]): Promise<void> {
  const words = args.filter((arg) => arg !== IF_ANY);
  const flagsAt = words.findIndex((word) => word.startsWith('--'));
  const [first, ...more] = flagsAt < 0 ? words : words.slice(0, flagsAt);
  if (first === undefined)
    throw new OptionError('"restore" needs a path or URL: one backup, or a directory of backups');
  const flags = argumentsFor(restoreOptions, storageOptions, words.slice(1 + more.length));
  const options = readOptions(restoreOptions, flags, process.env);
  const { name, cluster, dataDir } = options;
  const ifAny = args.includes(IF_ANY);
  if (ifAny && options.mergeForeign)
    throw new OptionError(
      '--merge-foreign and --if-any exclude each other: an unattended restore merges no foreign rows',
    );
  const founders = foundersOf(options);
  const isOfCluster = more.length > 0 || parseClusterBackupPath(first) !== undefined;
  // Imported lazily because the lock loads a library that the memory engine does not need.
  if (isOfCluster) await (await import('./restore-backup.ts')).removeBlankStore(dataDir);
  // A node that has its store must start even while the backups cannot be reached.
  if (ifAny && hasStore(dataDir)) return skip(`${join(dataDir, engineFor(dataDir).files.name)} exists`);
  if (ifAny && hasDeparted(dataDir)) return skip(`${name} has left the cluster`);
  if (ifAny && isOfCluster && founders.length > 0 && !founders.includes(name))
    return skip(`${name} is not among the --initial-members, and joins the cluster instead`);

  const ownLocation = ifAny && isOfCluster ? options.backupDir || options.backupUrl : '';
  const sourceEnv = sourceEnvironment(process.env);
  const plan = await planRestore({
    ...options,
    paths: [first, ...more],
    open: (location) => openRepository(location, sourceEnv),
    ownLocation: ownLocation === '' ? undefined : await openRepository(ownLocation),
    clusterMark: clusterMarkOf(
      identityOf(cluster, readSecrets(options.secretsFile).clusterKey, 'storage', name),
    ),
    founders,
    ifAny,
  });
  if (plan.kind === 'skip') return skip(plan.why);
  const isGiven = givenOptions(restoreOptions, flags, process.env).get('replicas') !== undefined;
  const replicas = (isGiven ? undefined : replicasOf(plan.parts)) ?? options.replicas;
  if (plan.kind === 'node') await restoreNode(plan, { ...options, replicas }, ifAny);
  else await restoreShare(plan.parts, { ...options, replicas });
  for (const note of plan.notes) say(note);
  reportGaps(plan, ifAny);
}

/** A backup with a gap may be all that is left, so it is restored. An unattended restore must also let its node start. */
function reportGaps(plan: Exclude<RestorePlan, { kind: 'skip' }>, ifAny: boolean): void {
  const gaps = gapsIn(plan.parts);
  if (gaps === undefined) return;
  const isCovered = plan.kind === 'cluster' && plan.isOneBackup;
  const effect = isCovered
    ? COVERED_BY_OTHER_PARTS
    : 'The rest is restored, and the node can start. Those rows return only if another node or backup has them.';
  if (!isCovered && !ifAny) throw new Error(`${gaps}. ${effect}`);
  process.stderr.write(`warning: ${gaps}. ${effect}\n`);
}

async function restoreNode(
  { parts: [backup], isOnlyToRejoin }: Extract<RestorePlan, { kind: 'node' }>,
  options: Options,
  isUnattended: boolean,
): Promise<void> {
  const founders = foundersOf(options);
  const before = otherReplicasOf([backup], options);
  // With another N, keys have other owners. They would report them as not found until the rows arrived as hints.
  const wouldHideKeys = before !== undefined && options.replicas < founders.length;
  const keys = await fill([backup], options, {
    isOnlyToRejoin: isOnlyToRejoin || wouldHideKeys,
    isUnattended,
  });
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
    `restored ${keys} keys from the backups of ${parts.length === 1 ? '1 node' : `${parts.length} nodes`} to ${dataDir}, for N=${replicas}: restore the other initial members, and start all with the same --initial-members, --vnodes and --replicas`,
  );
  const before = otherReplicasOf(parts, options);
  if (before !== undefined) warnOfReplicas(before, options, foundsOtherReplicas(before, options));
}

/** Returns the N of the backups. A node of an earlier release did not record it in a backup that it made alone. */
function replicasOf(parts: readonly NodeBackup[]): number | undefined {
  return parts
    .map(({ manifest }) => manifest.replicas ?? manifest.partOf?.replicas)
    .find((n) => n !== undefined);
}

/** Returns the N of the backups if it differs from the setting, which a change of N leaves behind. */
function otherReplicasOf(parts: readonly NodeBackup[], { replicas }: Options): number | undefined {
  const recorded = replicasOf(parts);
  return recorded === replicas ? undefined : recorded;
}

function warnOfReplicas(before: number, { replicas }: Options, effect: string): void {
  process.stderr.write(
    `warning: the backup was made with N=${before}, and --replicas is ${replicas}. ${effect}\n`,
  );
}

const foundsOtherReplicas = (before: number, { replicas }: Options): string =>
  `A cluster that is created on it has all its keys, and N=${replicas}: "circlet cluster plan replicas ${before}" changes that.`;

async function fill(
  parts: readonly NodeBackup[],
  { secretsFile, dataDir, engine, replicas, mergeForeign }: Options,
  how: Pick<FillOptions, 'includes' | 'isOnlyToRejoin' | 'isUnattended'>,
): Promise<number> {
  const { clusterKey } = readSecrets(secretsFile);
  const { restoreBackup } = await import('./restore-backup.ts');
  return await restoreBackup(engineFor(dataDir, engine), {
    parts,
    dataDir,
    clusterKey,
    replicas,
    mergeForeign,
    ...how,
  });
}
