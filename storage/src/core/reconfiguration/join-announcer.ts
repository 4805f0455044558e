import type { HeartbeatAck } from '@circlet/shared/protocol/coordinator-node/heartbeat.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { type ForeignRows, hasForeignRows } from '../backup/foreign-rows.ts';
import { log, type Cycle, toPeer } from '../effects.ts';
import { RestoredRows } from '../refill/restored-rows.ts';
import type { Store } from '../store/store.ts';
import { type Announcement, ANNOUNCEMENTS_PER_TICK, ZONE_UNKNOWN } from './change-planner.ts';

export interface JoinOptions {
  readonly name: string;
  readonly store: Store;
  /** The zone and weight to join with. An eager node joins without an operator's command. */
  readonly joins: { readonly zone: string; readonly weight: number; readonly isEager?: boolean };
}

/**
 * Asks the members to add this node to the topology:
 *
 *     new name     sends `candidate` or `volunteer`  --epoch--> joining    --has its data, epoch--> active
 *     known name   sends `replace` for its new disk  --epoch--> refilling  --has its data, epoch--> active
 */
export class JoinAnnouncer {
  /** Set once the node is draining, so that it is not added again automatically. */
  isLeaving = false;
  private readonly options: JoinOptions;
  private readonly foreignRows: ForeignRows;
  private announcements = 0;
  private topologyRequests = 0;
  /** What the last `waiting_to_join` said. */
  private waitsFor: string | undefined;

  constructor(options: JoinOptions, foreignRows: ForeignRows) {
    this.foreignRows = foreignRows;
    this.options = options;
  }

  /** Runs once a second while this node is not a member. */
  tick(cycle: Cycle, ring: Ring): void {
    const { name, store } = this.options;
    const { members } = ring.topology;
    // Members do not send topologies to a non-member, and ours may be from a cluster that no longer exists.
    const member = members[this.topologyRequests++ % members.length];
    if (member !== undefined && member.name !== name)
      cycle.effects.push(toPeer(member.name, { kind: 'topologyRequest' }));
    // A non-member takes no part in gossip, so it asks a member who is down.
    if (member !== undefined && this.isVolunteer(ring))
      cycle.effects.push(
        toPeer(member.name, { kind: 'heartbeat', id: 0, sentMs: Math.floor(cycle.now.monoMs) }),
      );
    if (hasForeignRows(store, ring.topology.generation)) return this.foreignRows.drop(cycle, ring);
    if (ring.member(name) === undefined) {
      if (isEmpty(store)) this.announce(cycle, ring);
    } else if (isEmpty(store) || (RestoredRows.areUntouchedIn(store) && !store.readOnly)) {
      // Only an empty or restored disk may replace a member's. An old disk could resurrect reaped data.
      const others = members.filter((each) => each.name !== name);
      const other = others[this.announcements++ % others.length];
      if (other !== undefined) cycle.effects.push(toPeer(other.name, { kind: 'replace', disk: store.disk }));
    }
  }

  /** Warns of a topology without this node, unless the node will join by itself. */
  onNotAMember(cycle: Cycle, ring: Ring): void {
    if (this.isVolunteer(ring)) return;
    cycle.effects.push(log('warn', 'not_a_member', { epoch: ring.topology.epoch, advice: NOT_A_MEMBER }));
  }

  /** Logs what keeps this node from joining by itself, whenever that changes. */
  onHeartbeatAck(cycle: Cycle, from: string, gossip: HeartbeatAck['members'], ring: Ring | undefined): void {
    if (ring === undefined || from === this.options.name || !this.isVolunteer(ring)) return;
    const down = gossip.filter(({ name, status }) => status === 'down' && !ring.isRemoved(name));
    const isChanging = ring.isMoving || ring.topology.members.some(({ state }) => state === 'refilling');
    let waitsFor = isChanging ? 'the change under way' : 'the members to admit it';
    if (down.length > 0)
      waitsFor = `members that are down: ${down
        .map(({ name }) => name)
        .toSorted()
        .join(', ')}`;
    if (waitsFor !== this.waitsFor) cycle.effects.push(log('info', 'waiting_to_join', { waitsFor }));
    this.waitsFor = waitsFor;
  }

  private isVolunteer(ring: Ring): boolean {
    const { name, store, joins } = this.options;
    const isNew = ring.member(name) === undefined || ring.isRemoved(name);
    return isNew && joins.isEager === true && !this.isLeaving && isEmpty(store);
  }

  /** Returns whether this member's zone needs correcting. Founders have none, and a volume can change zone. */
  isInWrongZone(ring: Ring): boolean {
    const { name, joins } = this.options;
    return joins.isEager === true && joins.zone !== ZONE_UNKNOWN && joins.zone !== ring.member(name)?.zone;
  }

  /** Sends this node's disk, zone and weight to the next few members, and returns the announcement. */
  announce(cycle: Cycle, { topology: { members } }: Ring): Announcement {
    const { name, store, joins } = this.options;
    const kind = joins.isEager === true && !this.isLeaving ? 'volunteer' : 'candidate';
    const announcement: Announcement = { kind, disk: store.disk, zone: joins.zone, weight: joins.weight };
    for (let i = 0; i < Math.min(members.length, ANNOUNCEMENTS_PER_TICK); i++) {
      const member = members[this.announcements++ % members.length];
      if (member !== undefined && member.name !== name) cycle.effects.push(toPeer(member.name, announcement));
    }
    return announcement;
  }
}

const NOT_A_MEMBER =
  'a new node must be joined; a node that was removed or replaced can come back only with an empty data directory';

/** Returns whether a store has no data and can be filled. */
export function isEmpty(store: Store): boolean {
  return !store.readOnly && store.count('rows') + store.count('hints') === 0;
}
