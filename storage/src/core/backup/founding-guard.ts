import { type Roster, sourceOfDisk } from '@circlet/shared/ring/founding.ts';
import { RESTORED_DISK } from '@circlet/shared/ring/topology.ts';
import type { Store } from '../store/store.ts';
import { type Backups, hexOfGeneration } from './backups.ts';
import { BEFORE_ALL_ROUNDS, MERGE_FOREIGN, ONLY_TO_REJOIN, originOf } from './restored-store.ts';

export interface FoundingGuard {
  readonly store: Store;
  /** Undefined if the node makes no backups. */
  readonly backups?: Backups | undefined;
  /** The paths of the stores that this node has set aside. */
  readonly quarantined?: readonly string[] | undefined;
  /** Found an empty cluster even if there are backups or set-aside stores of an earlier one. */
  readonly foundEmpty?: boolean | undefined;
}

/**
 * Returns why these disks must not found a cluster, in words for an operator. Nodes that have all lost their disks
 * must not hide that by serving none or only some of the keys (rule 12).
 */
export function obstacleToFounding(
  { store, backups, quarantined = [], foundEmpty }: FoundingGuard,
  roster: Roster,
): string | undefined {
  const restored = roster.filter((disk) => disk.startsWith(RESTORED_DISK)).length;
  if (store.readMeta(ONLY_TO_REJOIN) !== undefined)
    return `this node was restored from its own backup, but the initial members alone lack the keys of other nodes, --replicas differs from the backup's N, transactions could be torn, the backup lacks corrupt rows, or the location has backups that are unreadable or of another incarnation: empty all disks, and ${RESTORE}`;
  if (restored < roster.length && originOf(store)?.epoch === BEFORE_ALL_ROUNDS)
    return 'this node has its share of a cluster backup, but another initial member has not: empty its disk, and restore it too';
  if (mixesGenerations(store, roster))
    return `the initial members were restored from the backups of different incarnations, so the writes and deletes of one cluster would replace values of the other: empty all disks, and ${RESTORE}`;
  if (restored > 0 || foundEmpty === true) return undefined;
  if (quarantined.length > 0)
    return `every initial member has an empty disk, but this node has set aside ${quarantined.join(', ')}, whose keys a new cluster would report as not found: ${RESTORE}, or give that data up and ${OVERRIDE}`;
  if (backups === undefined || backups.hasEarlierData === false) return undefined;
  return backups.hasEarlierData === true
    ? `every initial member has an empty disk, but the backup location has data of a cluster of this name: ${RESTORE}, with --new-secrets if its secrets are lost, or ${OVERRIDE}. If a restore has run, its output says why it took nothing`
    : `every initial member has an empty disk, and this node cannot read its backup location yet (see backup_failed): mend that, or ${OVERRIDE}`;
}

function mixesGenerations(store: Store, roster: Roster): boolean {
  const origin = originOf(store);
  const source = sourceOfDisk(store.disk);
  // An earlier release's restore put no source into the id.
  if (origin === undefined || !hexOfGeneration(origin.generation).startsWith(source)) return false;
  const isOther = (disk: string): boolean => disk.startsWith(RESTORED_DISK) && sourceOfDisk(disk) !== source;
  return store.readMeta(MERGE_FOREIGN) === undefined && roster.some(isOther);
}

const RESTORE = 'restore a cluster backup (docs/operations/backup.md)';
const OVERRIDE = 'start all initial members with --found-empty';
