import { degradedGuarantee } from '@circlet/shared/protocol/operator-node/backup.ts';
import {
  areTorn,
  Catalog,
  clusterBackupsIn,
  haveTransactions,
  isComplete,
  isRestorable,
  type ListedBackup,
} from './catalog.ts';
import { findBackup, type Found, type OpenLocation } from './find-backup.ts';
import { BackupUnusable } from './manifest.ts';
import { leftMarkerOf, parseClusterBackupPath } from './names.ts';
import { locationOf, type NodeBackup } from './read-backup.ts';
import type { Repository } from './repository/repository.ts';

/** What `restore` was asked to do. Its help explains the options. */
export interface RestoreRequest {
  readonly paths: readonly [string, ...string[]];
  readonly open: OpenLocation;
  /** Where this node writes its backups, if it makes any. */
  readonly ownLocation: Repository | undefined;
  readonly name: string;
  readonly clusterMark: string;
  readonly founders: readonly string[];
  readonly ifAny: boolean;
  readonly newSecrets: boolean;
  readonly mergeForeign: boolean;
  readonly allowTorn: boolean;
  readonly despiteBackup: string;
}

export type RestorePlan =
  | { readonly kind: 'skip'; readonly why: string }
  | {
      readonly kind: 'node';
      readonly parts: readonly [NodeBackup];
      /** The store may replace a member's disk, but not found a cluster. */
      readonly isOnlyToRejoin: boolean;
      readonly notes: readonly string[];
    }
  | {
      readonly kind: 'cluster';
      readonly parts: readonly NodeBackup[];
      /** The parts are those of one cluster backup, so the others make up for the corrupt rows of each. */
      readonly isOneBackup: boolean;
      readonly notes: readonly string[];
    };

const ALLOW_TORN = 'accept that with --allow-torn (CIRCLET_ALLOW_TORN=true)';
const ONLY_REJOINS = `the node can rejoin a running cluster, but creates none, because the backups of single nodes may hold half a transaction. To create a cluster, empty the data directory, and name a cluster backup, or ${ALLOW_TORN}`;

const skip = (why: string): RestorePlan => ({ kind: 'skip', why });

/** Decides which backups a restore takes. It only reads, and throws {@link BackupUnusable}. */
export async function planRestore(request: RestoreRequest): Promise<RestorePlan> {
  const { paths, open } = request;
  const later = await laterBackups(request);
  let found: readonly Found[];
  try {
    found = await Promise.all(paths.map((path) => findBackup(path, open)));
  } catch (error) {
    // A setting that was left behind after a restore must not keep a node with a lost disk from its refill.
    if (later.length > 0 && error instanceof Error) return skip(error.message);
    throw error;
  }
  const only = found.length === 1 ? found[0] : undefined;
  if (only?.kind === 'repository') return await planNewest(only.catalog, request);
  const parts = found.flatMap<NodeBackup>((each, i) => {
    if (each.kind === 'repository') throw new BackupUnusable(`${paths[i]} is not a backup`);
    return each.parts;
  });
  // Nor must it take a cluster that loses all its disks back to the day of its last restore.
  const successor = later.findLast(({ generation }) => generation !== parts[0]?.generation);
  if (successor !== undefined)
    return skip(
      `${paths[0]} may have been restored already, because another incarnation of this cluster made ${locationOf(successor)} since. Name a later backup, unless that incarnation was a drill, or set CIRCLET_DESPITE_BACKUP=${successor.stamp} to restore this one regardless`,
    );
  checkOrigins(parts, request);
  const isTorn = areTorn(parts);
  const isRefused = isTorn && !request.allowTorn;
  if (only?.kind === 'node')
    return { ...only, isOnlyToRejoin: isRefused, notes: isRefused ? [ONLY_REJOINS] : [] };
  if (isRefused)
    throw new BackupUnusable(
      `${only === undefined ? 'these backups are not of one moment, so they' : `${paths[0]} is torn, so it`} may hold half a transaction: name only one cluster backup that is not torn, or ${ALLOW_TORN}`,
    );
  const notes =
    only?.isDegraded === true ? [`the backup is degraded. ${degradedGuarantee(only.missing)}`] : [];
  if (isTorn) notes.push('transactions that ran while these backups were made may be half applied');
  return { kind: 'cluster', parts, isOneBackup: only !== undefined, notes };
}

/**
 * For an unattended restore of a cluster backup, returns the later backups with this node's cluster name and key. An empty
 * one, such as a new cluster's first, has nothing to lose, and would not keep the nodes from founding an empty cluster.
 */
async function laterBackups(request: RestoreRequest): Promise<readonly ListedBackup[]> {
  const { paths, ifAny, ownLocation, open, clusterMark, despiteBackup } = request;
  const named = parseClusterBackupPath(paths[0]);
  if (!ifAny || named === undefined) return [];
  const { backups } = await new Catalog(ownLocation ?? (await open(named.location))).list(named.stamp);
  return backups.filter(
    ({ stamp, manifest }) =>
      stamp > named.stamp &&
      stamp > despiteBackup &&
      manifest.clusterMark === clusterMark &&
      manifest.rows > 0,
  );
}

function checkOrigins(
  parts: readonly NodeBackup[],
  { clusterMark, newSecrets, mergeForeign }: RestoreRequest,
): void {
  const otherKey = parts.find(({ manifest }) => manifest.clusterMark !== clusterMark);
  if (otherKey !== undefined && !newSecrets) throw otherClusterError(otherKey);
  const otherGeneration = parts.find(({ generation }) => generation !== parts[0]?.generation);
  if (otherGeneration !== undefined && !mergeForeign)
    throw new BackupUnusable(
      `${locationOf(otherGeneration)} is from another incarnation than the first backup, so the writes and deletes of one cluster would replace values of the other: leave it out, or add --merge-foreign`,
    );
}

function otherClusterError(backup: NodeBackup): BackupUnusable {
  return new BackupUnusable(
    `${locationOf(backup)} is a backup of another cluster ("${backup.manifest.cluster}"), or of one with another cluster key: use its name and secrets file, or give both --new-secrets (CIRCLET_NEW_SECRETS=true) and the path of one backup`,
  );
}

/**
 * Chooses the node's newest backup. An empty disk does not show which generation is alive, so the node checks that
 * when it meets its cluster (`core/backup/foreign-rows.ts`), and founds no cluster on a guess.
 */
async function planNewest(catalog: Catalog, request: RestoreRequest): Promise<RestorePlan> {
  const { name, clusterMark, founders, ifAny } = request;
  const { repository } = catalog;
  const { names, backups, unreadable } = await catalog.list();
  const ofCluster = backups.filter(({ manifest }) => manifest.clusterMark === clusterMark);
  const newest = ofCluster.findLast(({ node }) => node === name);
  const newer = unreadable.find(({ node, stamp }) => node === name && stamp >= (newest?.stamp ?? ''));
  if (newer !== undefined && (!ifAny || newest === undefined)) throw newer.error;
  if (newest === undefined) {
    const noBackup = `${repository.locationOf('')} has no complete backup of ${name}`;
    if (ifAny) return skip(noBackup);
    const other = backups.findLast(({ node }) => node === name);
    if (other !== undefined) throw otherClusterError(other);
    throw new BackupUnusable(`${noBackup}: to restore another node's backup, give its full path`);
  }
  const { manifest } = newest;
  const ofGeneration = ofCluster.filter(({ generation }) => generation === newest.generation);
  // The markers of earlier releases name no generation, and count only beside the backups of such a release.
  const hasLeft = (node: string): boolean =>
    [newest.generation, manifest.founding].some((generation) =>
      names.includes(leftMarkerOf(node, generation)),
    );
  if (ifAny && hasLeft(name)) return skip(`${name} has left the cluster`);
  const last = clusterBackupsIn(ofGeneration).findLast(isComplete);
  // The node was no member then, and could not join with rows in its store.
  if (ifAny && last !== undefined && newest.stamp < last.name)
    return skip(`the cluster backup ${last.name} is newer than every backup of ${name}`);

  const notes: string[] = [];
  // A cluster that was installed twice has left an empty first backup.
  if (ofCluster.some(({ generation, manifest: { rows } }) => generation !== newest.generation && rows > 0))
    notes.push(
      'the location has backups of several incarnations, so the node keeps these keys only if the running cluster made this backup, and creates none. To create a cluster, empty the data directory, and name a backup that "circlet backup --from LOCATION" lists, or first delete the backups of the other incarnations',
    );
  if (newer !== undefined)
    notes.push(
      `a newer backup is unreadable, so the node can only rejoin a running cluster: ${newer.error.message}`,
    );
  if (!request.allowTorn && wouldTear(newest, ofGeneration, founders)) notes.push(ONLY_REJOINS);
  const isCovered = clusterBackupsIn(ofGeneration).some(
    (each) => isRestorable(each) && each.parts.includes(newest),
  );
  if (ifAny && manifest.damaged > 0 && !isCovered)
    notes.push(
      'the node can rejoin a running cluster, but creates none, because the backup lacks corrupt rows. To create a cluster, empty the data directory, and name a backup',
    );
  const isGuess = notes.length > 0;
  // If all nodes come here, the founders must not start a cluster on their share of the keys. For a backup that a node
  // made alone the members are a guess, which may overrule only a restore that nobody watches.
  const guessed = ifAny ? ofGeneration.map(({ node }) => node).filter((node) => !hasLeft(node)) : [];
  const lacksKeys = (manifest.partOf?.nodes ?? guessed).some((node) => !founders.includes(node));
  // A node that restarted empty backs up its empty store too.
  const larger = ofGeneration.findLast(
    (each) =>
      each.node === name && each.manifest.disk !== manifest.disk && each.manifest.rows > manifest.rows,
  );
  if (larger !== undefined)
    notes.push(
      `${locationOf(larger)} is from an earlier disk and has ${larger.manifest.rows} keys: if all replicas were lost with that disk, empty the data directory and restore that backup instead`,
    );
  return { kind: 'node', parts: [newest], isOnlyToRejoin: isGuess || lacksKeys, notes };
}

/**
 * Returns whether founders that each take their own newest backup may tear a transaction. Even the parts of a cut are
 * safe only if every node owns every key: a primary that is still on its way as a hint would count as aborted.
 */
function wouldTear(own: ListedBackup, all: readonly ListedBackup[], founders: readonly string[]): boolean {
  const taken = founders.flatMap((name) => all.findLast(({ node }) => node === name) ?? []);
  if (!haveTransactions(taken)) return false;
  return areTorn(taken) || taken.length < founders.length || founders.length > (own.manifest.replicas ?? 0);
}
