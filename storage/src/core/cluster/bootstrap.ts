import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import { EVERY_STORAGE } from '@circlet/shared/host/machine.ts';
import { addressOf, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { FoundingConfig, Roster } from '@circlet/shared/ring/founding.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import { type FoundingGuard, obstacleToFounding } from '../backup/founding-guard.ts';
import { log, send, toPeer, type Cycle } from '../effects.ts';
import { AbsentFounders } from './absent-founders.ts';
import { Founding, FoundingRefused } from './founding.ts';

export interface BootstrapOptions extends FoundingGuard {
  readonly name: string;
  readonly clusterKey: SipKey;
  /** The configured initial members; undefined for a node that can only join. */
  readonly founding: FoundingConfig | undefined;
  /** The names of the initial members, also for a node that is not one of them. */
  readonly founders?: readonly string[] | undefined;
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
  /** The last verdict on each founder's announcement, so that a mismatch is logged once. */
  private readonly verdicts = new Map<string, string>();
  /** The reason that the node last gave for not signing. */
  private refusal: string | undefined;

  constructor(options: BootstrapOptions) {
    this.options = options;
    this.absentFounders = new AbsentFounders(options.name, options.founders ?? []);
  }

  begin(cycle: Cycle): void {
    const { founding, store, clusterKey, name } = this.options;
    if (founding === undefined) return;
    try {
      this.founding = new Founding(store, clusterKey, founding, name, (roster) =>
        this.maySign(cycle, roster),
      );
    } catch (error) {
      if (!(error instanceof FoundingRefused)) throw error;
      cycle.effects.push(log('alarm', 'founding_refused', { reason: error.message }));
    }
  }

  /**
   * Requests a topology from all storage nodes, and signatures from the other founders. Returns epoch 1 once
   * it is founded.
   */
  poll(cycle: Cycle): Topology | undefined {
    const { founding } = this;
    cycle.effects.push(send(EVERY_STORAGE, { kind: 'topologyRequest' }));
    this.polls++;
    this.absentFounders.check(cycle);
    if (founding === undefined) return undefined;
    founding.signIfAllPresent();
    for (const other of founding.others) {
      cycle.effects.push(toPeer(other, { kind: 'foundingRequest', presence: founding.presence }));
    }
    return this.foundedTopology(founding);
  }

  /** Handles another founder's message. Returns epoch 1 once it is founded. */
  onFoundingMessage(
    cycle: Cycle,
    from: FrameHeader,
    { kind, presence }: MessageOf<'foundingRequest'> | MessageOf<'foundingResponse'>,
  ): Topology | undefined {
    const { founding } = this;
    if (founding === undefined) return undefined;
    const verdict = founding.receive(from.name, presence);
    if (verdict !== 'taken' && verdict !== this.verdicts.get(from.name)) {
      const { replicas = 0, vnodes = 0 } = this.options.founding ?? {};
      cycle.effects.push(
        log('warn', 'founding_mismatch', { from: from.name, reason: verdict, replicas, vnodes }),
      );
    }
    if (verdict !== 'forged') this.verdicts.set(from.name, verdict);
    if (verdict !== 'forged' && kind === 'foundingRequest')
      cycle.effects.push(send(addressOf(from), { kind: 'foundingResponse', presence: founding.presence }));
    return this.foundedTopology(founding);
  }

  private maySign(cycle: Cycle, roster: Roster): boolean {
    const reason = obstacleToFounding(this.options, roster);
    // Members of a running cluster get a moment to respond, and the host gets one to look for backups.
    if (reason !== undefined && reason !== this.refusal && this.polls > POLLS_BEFORE_ALARM) {
      this.refusal = reason;
      cycle.effects.push(log('alarm', 'founding_refused', { reason }));
    }
    return reason === undefined;
  }

  /**
   * A lone founder needs no other signature, so it waits first: the members of an existing cluster must have
   * time to respond.
   */
  private foundedTopology(founding: Founding): Topology | undefined {
    return founding.others.length === 0 && this.polls <= LONE_FOUNDER_POLLS ? undefined : founding.topology();
  }
}

/** About five seconds of polling. */
const POLLS_BEFORE_ALARM = 25;
/** About a second of polling. */
const LONE_FOUNDER_POLLS = 5;
