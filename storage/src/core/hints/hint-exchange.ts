import type { HeartbeatAck } from '@circlet/shared/protocol/heartbeat.ts';
import type { Message, MessageKind, MessageOf } from '@circlet/shared/protocol/message.ts';
import { checkFullKey } from '@circlet/shared/ring/key.ts';
import { log, toPeer, type Step } from '../effects.ts';
import type { HintLedger } from './hint-ledger.ts';
import { HintPulls } from './hint-pull.ts';
import { HintDeliveryErrors } from './hint-delivery-errors.ts';
import type { Replicas } from '../replica/replicas.ts';
import type { Store } from '../store/store.ts';

export type HintMessage =
  | MessageOf<'hintOffer'>
  | MessageOf<'hintPull'>
  | MessageOf<'hintPage'>
  | MessageOf<'hintAck'>
  | MessageOf<'hintRefused'>;

const KINDS: ReadonlySet<MessageKind> = new Set([
  'hintOffer',
  'hintPull',
  'hintPage',
  'hintAck',
  'hintRefused',
]);

export function isHintMessage(message: Message): message is HintMessage {
  return KINDS.has(message.kind);
}

/**
 * Hinted handoff between this node and each other (protocol.md, rules 5 to 7):
 *
 *     holder  --offer-->  owner  --pull-->  holder  --page-->  owner (merges)  --ack-->  holder (discharges)
 */
export class HintExchange {
  private readonly store: Store;
  private readonly replicas: Replicas;
  private readonly pulls: HintPulls;
  private readonly setbacks = new HintDeliveryErrors();
  /** The life of each target that has pulled from this life of ours: what any other acknowledges comes late, or once more. */
  private readonly pulledBy = new Map<string, string>();
  private hints: HintLedger | undefined;

  constructor(store: Store, replicas: Replicas, firstPullId: number) {
    this.store = store;
    this.replicas = replicas;
    this.pulls = new HintPulls(firstPullId);
  }

  adopt(hints: HintLedger): void {
    this.hints = hints;
  }

  /** Holders of writes that this node owns and may not have. */
  owedBy({ now }: Step): readonly string[] {
    return this.pulls.owedBy(now.monoMs);
  }

  /** Tells whoever can hear it that there is something to pull. */
  offerAll(step: Step, isAlive: (name: string) => boolean): void {
    if (this.hints === undefined) return;
    const lost = this.hints.observe();
    if (lost > 0) step.effects.push(log('alarm', 'hint_lost', { hints: lost }));
    const { owed } = this.hints;
    this.setbacks.keep((target) => owed.some((of) => of.target === target));
    for (const { target } of owed) {
      if (!isAlive(target)) this.setbacks.met(target, 'away', step.now.monoMs);
      else if (this.store.readOnly) this.setbacks.met(target, 'holder_full', step.now.monoMs);
      else this.offer(step, target);
    }
  }

  /** What is held for others, for operators. */
  held({ now }: Step): HeartbeatAck['hintsHeld'] {
    return (this.hints?.owed ?? []).map(({ target, keys, bytes, oldestAtMs }) => ({
      target,
      keys,
      bytes,
      oldestAgeMs: Math.max(0, Math.floor(now.wallMs - oldestAtMs)),
      setback: this.setbacks.of(target, now.monoMs),
    }));
  }

  offer(step: Step, target: string): void {
    const keys = this.hints?.owedToNode(target) ?? 0;
    if (keys === 0 || this.store.readOnly) return;
    step.effects.push(toPeer(target, { kind: 'hintOffer', keys }));
    this.setbacks.offered(target, step.now.monoMs);
  }

  /** From a member of the topology. */
  receive(step: Step, from: string, boot: string, message: HintMessage): void {
    switch (message.kind) {
      case 'hintOffer': {
        if (this.store.readOnly) {
          this.pulls.declined(from, message.keys, step.now.monoMs);
          if (message.keys > 0) step.effects.push(toPeer(from, { kind: 'hintRefused', why: 'full' }));
          return;
        }
        const pull = this.pulls.offered(from, message.keys, step.now.monoMs);
        if (pull !== undefined) step.effects.push(toPeer(from, { kind: 'hintPull', ...pull }));
        return;
      }
      case 'hintPull':
        this.setbacks.heard(from);
        this.pulledBy.set(from, boot);
        if (message.after.length > 0) checkFullKey(message.after);
        for (const page of this.hints?.page(from, message.after) ?? []) {
          step.effects.push(toPeer(from, { kind: 'hintPage', id: message.id, ...page }));
        }
        return;
      case 'hintPage':
        this.take(step, from, message);
        return;
      case 'hintAck':
        // Discharging writes: on a full disk it would discard this machine, and the reads with it. It is offered anew.
        if (this.store.readOnly) return;
        if (this.pulledBy.get(from) === boot)
          for (const { key, digest } of message.entries) this.hints?.discharge(from, key, digest);
        if (this.hints?.owedToNode(from) === 0)
          step.effects.push(toPeer(from, { kind: 'hintOffer', keys: 0 }));
        return;
      case 'hintRefused':
        if ((this.hints?.owedToNode(from) ?? 0) > 0) this.setbacks.met(from, message.why, step.now.monoMs);
    }
  }

  private take(step: Step, from: string, page: MessageOf<'hintPage'>): void {
    if (!this.pulls.expects(from, page) || this.store.readOnly) return;
    const taken = this.replicas.mergeFromPeer(step, from, page.entries);
    if (taken === undefined || taken.length < page.entries.length)
      step.effects.push(toPeer(from, { kind: 'hintRefused', why: 'unmerged' }));
    if (taken === undefined) return;
    const entries = taken.map(({ entry }) => entry);
    const { ack, pull } = this.pulls.merged(from, page, entries, step.now.monoMs);
    if (ack.entries.length > 0) step.effects.push(toPeer(from, { kind: 'hintAck', ...ack }));
    if (pull !== undefined) step.effects.push(toPeer(from, { kind: 'hintPull', ...pull }));
  }
}
