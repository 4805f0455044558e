import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import { EVERY_STORAGE } from '@circlet/shared/host/machine.ts';
import { addressOf, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { FoundingConfig } from '@circlet/shared/ring/founding.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import type { Backups } from '../backup/backups.ts';
import { ONLY_TO_REJOIN } from '../backup/pieces.ts';
import { log, send, toPeer, type Step } from '../effects.ts';
import { AbsentFounders } from './absent-founders.ts';
import { Founding, FoundingRefused } from './founding.ts';
import type { Store } from '../store/store.ts';

export interface BootstrapOptions {
  readonly name: string;
  readonly clusterKey: SipKey;
  readonly store: Store;
  /** The configured initial members; undefined for a node that can only join. */
  readonly founding: FoundingConfig | undefined;
  /** The names of the initial members, also for a node that is not one of them. */
  readonly founders?: readonly string[] | undefined;
  /** Undefined if the node makes no backups. */
  readonly backups?: Backups | undefined;
  /** Found an empty cluster even if there are backups of an earlier one. */
  readonly foundEmpty?: boolean | undefined;
}

/**
 * Obtains a topology for a node that has none. The node keeps requesting the topology of an existing cluster,
 * and meanwhile tries to found a new one, which needs the signatures of all initial members.
 */
export class Bootstrap {
  readonly absentFounders: AbsentFounders;
  private readonly options: BootstrapOptions;
  private founding: Founding | undefined;
  private polls = 0;
  /** How often the node has refused to found a cluster without the data of its backups. */
  private refusals = 0;

  constructor(options: BootstrapOptions) {
    this.options = options;
    this.absentFounders = new AbsentFounders(options.name, options.founders ?? []);
  }

  begin(step: Step): void {
    const { founding, store, clusterKey, name } = this.options;
    if (founding === undefined) return;
    try {
      this.founding = new Founding(store, clusterKey, founding, name, (isAnyRestored) =>
        this.maySign(step, isAnyRestored),
      );
    } catch (error) {
      if (!(error instanceof FoundingRefused)) throw error;
      step.effects.push(log('alarm', 'founding_refused', { reason: error.message }));
    }
  }

  /**
   * Requests a topology from all storage nodes, and signatures from the other founders. Returns epoch 1 once
   * it is founded.
   */
  poll(step: Step): Topology | undefined {
    const { founding } = this;
    step.effects.push(send(EVERY_STORAGE, { kind: 'topologyRequest' }));
    this.polls++;
    this.absentFounders.check(step);
    if (founding === undefined) return undefined;
    founding.signIfAllPresent();
    for (const other of founding.others) {
      step.effects.push(toPeer(other, { kind: 'foundingRequest', presence: founding.presence }));
    }
    return this.foundedTopology(founding);
  }

  /** Handles another founder's message. Returns epoch 1 once it is founded. */
  onFoundingMessage(
    step: Step,
    from: FrameHeader,
    { kind, presence }: MessageOf<'foundingRequest'> | MessageOf<'foundingResponse'>,
  ): Topology | undefined {
    const { founding } = this;
    if (founding === undefined) return undefined;
    const verdict = founding.receive(from.name, presence);
    if (verdict !== 'taken')
      step.effects.push(log('warn', 'founding_mismatch', { from: from.name, reason: verdict }));
    if (verdict !== 'forged' && kind === 'foundingRequest')
      step.effects.push(send(addressOf(from), { kind: 'foundingResponse', presence: founding.presence }));
    return this.foundedTopology(founding);
  }

  /** Nodes that have all lost their disks must not hide that by serving none or some of the keys (rule 12). */
  private maySign(step: Step, isAnyRestored: boolean): boolean {
    const { backups, foundEmpty, store } = this.options;
    const isPartial = store.readMeta(ONLY_TO_REJOIN) !== undefined;
    if (!isPartial) {
      if (isAnyRestored || backups === undefined || foundEmpty === true) return true;
      if (backups.hasEarlierData !== true) return backups.hasEarlierData === false;
    }
    // Members of a running cluster get a moment to respond.
    if (this.polls > LONE_FOUNDER_POLLS && this.refusals++ === 0)
      step.effects.push(
        log('alarm', 'founding_refused', { reason: isPartial ? KEYS_MISSING : BACKUPS_EXIST }),
      );
    return false;
  }

  /**
   * A lone founder needs no other signature, so it waits first: the members of an existing cluster must have
   * time to respond.
   */
  private foundedTopology(founding: Founding): Topology | undefined {
    return founding.others.length === 0 && this.polls <= LONE_FOUNDER_POLLS ? undefined : founding.topology();
  }
}

const BACKUPS_EXIST =
  'every founder has an empty disk, but there are backups of this cluster: restore one ' +
  '(docs/operations/backup.md), or start all founders with --found-empty';

const KEYS_MISSING =
  'this node was restored from its own backup, but the founders alone lack the keys of other nodes: restore a ' +
  'cluster backup onto empty disks (docs/operations/backup.md)';

/** About a second of polling. */
const LONE_FOUNDER_POLLS = 5;
