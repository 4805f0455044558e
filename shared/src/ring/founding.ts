import { must } from '../assert.ts';
import { minuteOf } from '../atomic/revision.ts';
import { latin1, Writer } from '../codec/bytes.ts';
import { type Infer, id, list, struct, u8, varint } from '../codec/schema.ts';
import { nodeName } from '../causality/dot.ts';
import { type SipKey, siphash } from '../hash/siphash.ts';
import { NODES_MAX } from '../protocol/limits.ts';
import { planPlacement } from '../placement/planner.ts';
import { clusterId, diskId, RESTORED_DISK, type Topology, zoneName } from './topology.ts';

/**
 * How a cluster is founded, without a leader (rule 12).
 *
 *     present, with a disk  --all are present-->  signed: these members on these disks  --all signed the same-->  founded
 *
 * A store signs once, durably, and never after it has held a topology. The signature names every member's
 * *disk*. If it covered only the names, a member could found a cluster with a peer's disk while others, still
 * holding its signature, founded a second one with that disk's replacement. The topology is a function of the
 * signed roster, so every node that has all signatures computes the same topology.
 */
const foundingMember = struct({ name: nodeName, zone: zoneName, weight: u8 });

const configuration = struct({
  cluster: clusterId,
  vnodes: varint,
  replicas: u8,
  /** Sorted by name. */
  members: list(foundingMember, NODES_MAX),
});

export type FoundingMember = Infer<typeof foundingMember>;
export type FoundingConfig = Infer<typeof configuration>;

/** What a member announces about itself while there is no topology. */
export const presence = struct({
  /** Digest of the configuration it was started with. */
  config: id(16),
  name: nodeName,
  disk: diskId,
  /** Digest of the roster it has signed, or {@link UNSIGNED}. */
  roster: id(16),
  /**
   * A MAC over the fields above, keyed with the cluster secret, so that only a node of this cluster can
   * produce it.
   */
  seal: id(16),
});

export type Presence = Infer<typeof presence>;
export const UNSIGNED = '\0'.repeat(16);

/** The disk of each configured member, in the order of the configuration. */
export const rosterSchema = list(diskId, NODES_MAX);
export type Roster = Infer<typeof rosterSchema>;

export function configDigest(key: SipKey, config: FoundingConfig): string {
  const writer = new Writer();
  configuration.write(writer, config);
  return latin1(siphash(key, writer.finish()));
}

export function rosterDigest(key: SipKey, config: FoundingConfig, roster: Roster): string {
  const writer = new Writer();
  configuration.write(writer, config);
  rosterSchema.write(writer, roster);
  return latin1(siphash(key, writer.finish()));
}

export function withSeal(key: SipKey, announcement: Omit<Presence, 'seal'>): Presence {
  return { ...announcement, seal: sealOf(key, announcement) };
}

export function hasValidSeal(key: SipKey, announcement: Presence): boolean {
  return sealOf(key, announcement) === announcement.seal;
}

/**
 * Returns the first topology for the members on these disks. If any disk was restored from a backup, all members start
 * as refilling: the backups are from different times, and an empty disk would report their keys as not found.
 */
export function foundTopology(key: SipKey, config: FoundingConfig, roster: Roster): Topology {
  const { cluster, vnodes, replicas, members } = config;
  const names = members.map((member) => member.name);
  const placement = planPlacement(undefined, members, { vnodes, replicas });
  const state = roster.some((disk) => disk.startsWith(RESTORED_DISK)) ? 'refilling' : 'active';
  return {
    cluster,
    generation: rosterDigest(key, config, roster),
    epoch: Math.max(1, ...roster.map(firstEpochOf)),
    replicas,
    members: members.map((member, i) => ({
      ...member,
      disk: must(roster[i], 'a roster names the disk of every member'),
      state,
    })),
    owners: placement.map((owners) => owners.map((name) => names.indexOf(name))),
    move: undefined,
    reaping: undefined,
    reaped: undefined,
    lost: [],
  };
}

/** Returns whether the cluster still has the members, disks, zones and N with which it was founded. */
export function isAsFounded(key: SipKey, topology: Topology): boolean {
  const { cluster, owners, replicas, members, generation } = topology;
  const roster = members.map(({ disk }) => disk);
  return generation === rosterDigest(key, { cluster, vnodes: owners.length, replicas, members }, roster);
}

/** Follows {@link RESTORED_DISK} in a disk id whose next six digits are an epoch. */
const HAS_EPOCH = 'e90c00';
/** Keeps revisions below 2^64. */
export const FIRST_EPOCH_MAX = 0xf00000;

/**
 * Returns the id of a restored disk, from 12 hex digits; see {@link sourceOfDisk}. A cluster that is founded on it starts at
 * `firstEpoch` or later, so that its revisions exceed those of the cluster that was lost (rule 30). The epoch is in
 * the id because founders sign each other's ids, and so agree on it.
 */
export function restoredDiskId(firstEpoch: number, random: string): string {
  const epoch = firstEpoch.toString(16).padStart(6, '0');
  return RESTORED_DISK + HAS_EPOCH + epoch + random;
}

/** The first four of those digits are those of the generation that made the backup. The others are random. */
export const sourceOfDisk = (disk: string): string => disk.slice(20, 24);

/**
 * Returns whether a cluster that has reached `epoch` was founded on this restored disk. A disk that was restored in
 * order to rejoin has a first epoch that its cluster has not reached.
 */
export function isRestoredFounder(disk: string, epoch: number): boolean {
  return disk.startsWith(RESTORED_DISK + HAS_EPOCH) && firstEpochOf(disk) <= epoch;
}

function firstEpochOf(disk: string): number {
  return disk.startsWith(RESTORED_DISK + HAS_EPOCH) ? Number.parseInt(disk.slice(14, 20), 16) : 1;
}

/**
 * Returns an epoch that no cluster has reached whose backup has `epoch`. Nothing records how far a lost cluster came,
 * or whether it was restored from another backup before, so this counts minutes: reap rounds use two epochs a day.
 */
export function epochBeyond(epoch: number, nowMs: number): number {
  return Math.max(epoch + 100, minuteOf(nowMs) + 1);
}

function sealOf(key: SipKey, { config, name, disk, roster }: Omit<Presence, 'seal'>): string {
  const writer = new Writer();
  writer.latin1(`founding/${name}/${disk}/`);
  writer.latin1(config);
  writer.latin1(roster);
  return latin1(siphash(key, writer.finish()));
}
