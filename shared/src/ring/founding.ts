import { must } from '../assert.ts';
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
 *     present, with a disk  --all are present-->  signed: these members on these disks  --all signed the same-->  epoch 1
 *
 * A store signs once, durably, and never after it has held a topology. The signature names every member's
 * *disk*. If it covered only the names, a member could found a cluster with a peer's disk while others, still
 * holding its signature, founded a second one with that disk's replacement. Epoch 1 is a function of the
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
 * Returns epoch 1 for the members on these disks. If any disk was restored from a backup, all members start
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
    epoch: 1,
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

function sealOf(key: SipKey, { config, name, disk, roster }: Omit<Presence, 'seal'>): string {
  const writer = new Writer();
  writer.latin1(`founding/${name}/${disk}/`);
  writer.latin1(config);
  writer.latin1(roster);
  return latin1(siphash(key, writer.finish()));
}
