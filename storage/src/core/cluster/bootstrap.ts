import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import { EVERY_STORAGE } from '@circlet/shared/host/machine.ts';
import { addressOf, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { FoundingConfig } from '@circlet/shared/ring/founding.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import { log, send, toPeer, type Step } from '../effects.ts';
import { Founding, FoundingRefused } from './founding.ts';
import type { Store } from '../store/store.ts';

export interface BootstrapOptions {
  readonly name: string;
  readonly clusterKey: SipKey;
  readonly store: Store;
  /** The configured initial members; undefined for a pod that can only join. */
  readonly founding: FoundingConfig | undefined;
}

/**
 * How a pod without a topology comes to one: it asks for the one there is, and meanwhile founds one with the initial members,
 * which all of them must have signed.
 */
export class Bootstrap {
  private readonly options: BootstrapOptions;
  private founding: Founding | undefined;
  private calls = 0;

  constructor(options: BootstrapOptions) {
    this.options = options;
  }

  begin(step: Step): void {
    const { founding, store, clusterKey, name } = this.options;
    if (founding === undefined) return;
    try {
      this.founding = new Founding(store, clusterKey, founding, name);
    } catch (error) {
      if (!(error instanceof FoundingRefused)) throw error;
      step.effects.push(log('alarm', 'founding_refused', { reason: error.message }));
    }
  }

  /** The topology that was founded, when it was. */
  call(step: Step): Topology | undefined {
    const { founding } = this;
    step.effects.push(send(EVERY_STORAGE, { kind: 'topologyRequest' }));
    this.calls++;
    if (founding === undefined) return undefined;
    for (const other of founding.others) {
      step.effects.push(toPeer(other, { kind: 'foundingRequest', presence: founding.presence }));
    }
    return this.founded(founding);
  }

  heard(
    step: Step,
    from: FrameHeader,
    { kind, presence }: MessageOf<'foundingRequest'> | MessageOf<'foundingResponse'>,
  ): Topology | undefined {
    const { founding } = this;
    if (founding === undefined) return undefined;
    const verdict = founding.hear(from.name, presence);
    if (verdict !== 'taken')
      step.effects.push(log('warn', 'founding_mismatch', { from: from.name, reason: verdict }));
    if (verdict !== 'forged' && kind === 'foundingRequest')
      step.effects.push(send(addressOf(from), { kind: 'foundingResponse', presence: founding.presence }));
    return this.founded(founding);
  }

  /** A sole founder waits for no signature, and would have founded before the members of its cluster could answer. */
  private founded(founding: Founding): Topology | undefined {
    return founding.others.length === 0 && this.calls <= CALLS_UNANSWERED ? undefined : founding.topology();
  }
}

/** About a second. */
const CALLS_UNANSWERED = 5;
