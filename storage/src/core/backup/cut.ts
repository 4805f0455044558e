import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import { after, type Cycle, type StorageEffect, toPeer } from '../effects.ts';
import type { BackupGroup } from './backups.ts';
import type { CutState } from './snapshot.ts';

const RESEND_MS = 100;
/** Further replies are dropped, as if the bus had lost them, and their coordinators ask again. */
const DELAYED_BYTES_MAX = 32 * 2 ** 20;
const REPLY_OVERHEAD_BYTES = 512;

/**
 * The round in which the participants of a cluster backup tell each other that they have taken their snapshots. Until a
 * node has heard that of all, it delays its replies to the steps of transactions. So no snapshot has a step that rests
 * on one which the snapshots lack (rule 56).
 */
export class CutRound {
  readonly group: BackupGroup;
  readonly begunMs: number;
  isOpen = true;
  private readonly self: string;
  private readonly participants: readonly string[];
  /** Whether each participant is known to have its snapshot. */
  private taken: readonly boolean[];
  private readonly delayed: { readonly effect: StorageEffect; readonly epoch: number }[] = [];
  private delayedBytes = 0;

  constructor(self: string, group: BackupGroup, begunMs: number) {
    this.self = self;
    this.group = group;
    this.begunMs = begunMs;
    this.participants = group.nodes.filter((name) => group.absent?.includes(name) !== true);
    this.taken = this.participants.map((name) => name === self);
  }

  get haveAllTaken(): boolean {
    return this.taken.every(Boolean);
  }

  /** Asks all participants, because one may have heard from another that this node cannot reach. */
  announce(cycle: Cycle): void {
    for (const name of this.participants) if (name !== this.self) this.tell(cycle, name, false);
    cycle.effects.push(after(RESEND_MS, { kind: 'cut' }));
  }

  receive(cycle: Cycle, from: string, { taken, isReply }: MessageOf<'backupCut'>): void {
    this.taken = this.taken.map((isKnown, i) => isKnown || taken[i] === true);
    if (!isReply) this.tell(cycle, from, true);
  }

  /** Takes back the messages among the cycle's effects from index `first` on. */
  delay(cycle: Pick<Cycle, 'effects'>, first: number, epoch: number): void {
    for (const effect of cycle.effects.splice(first)) {
      if (effect.kind !== 'send') {
        cycle.effects.push(effect);
        continue;
      }
      this.delayedBytes +=
        REPLY_OVERHEAD_BYTES + ('state' in effect.message ? effect.message.state.length : 0);
      if (this.delayedBytes <= DELAYED_BYTES_MAX) this.delayed.push({ effect, epoch });
    }
  }

  /** Drops the replies of earlier epochs, which would leave under this one's header. Their coordinators start over in it. */
  close(cycle: Pick<Cycle, 'effects'>, epoch: number): void {
    this.isOpen = false;
    for (const reply of this.delayed.splice(0)) if (reply.epoch === epoch) cycle.effects.push(reply.effect);
  }

  /** Whether no vnode has a majority of owners that could vote without any participant. */
  meetsEveryMajority({ members, owners }: Topology): boolean {
    const takesPart = members.map(({ name }) => this.participants.includes(name));
    return owners.every((row) => 2 * row.filter((index) => takesPart[index]).length >= row.length);
  }

  private tell(cycle: Cycle, to: string, isReply: boolean): void {
    cycle.effects.push(toPeer(to, { kind: 'backupCut', group: this.group.id, taken: this.taken, isReply }));
  }
}

/** Judges a cluster backup by what all its parts say of their snapshots. */
export function isCut(
  { nodes, absent = [], replicas }: Pick<BackupGroup, 'nodes' | 'absent' | 'replicas'>,
  parts: readonly (CutState | undefined)[],
): boolean {
  if (parts.length + absent.length < nodes.length || parts.includes(undefined)) return false;
  const withGaps = parts.filter((state) => state !== 'whole').length;
  return withGaps === 0 || 2 * (withGaps + absent.length) <= Math.min(replicas, nodes.length);
}
