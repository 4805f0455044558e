import type { HeartbeatAck } from '@circlet/shared/protocol/coordinator-node/heartbeat.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { checkFullKey } from '@circlet/shared/ring/key.ts';
import { Inbox } from '../background/inbox.ts';
import type { Slice, Runner } from '../background/runner.ts';
import { log, toPeer, type Cycle } from '../effects.ts';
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

/**
 * Runs both sides of hinted handoff between this node and its peers (rules 5 to 7):
 *
 *    holder  --offer-->  owner  --pull-->  holder  --page-->  owner (merges)  --ack-->  holder (marks delivered)
 */
export class HintExchange {
  private readonly store: Store;
  private readonly replicas: Replicas;
  private readonly runner: Runner;
  private inbox: Inbox;
  private readonly pulls: HintPulls;
  private readonly errors = new HintDeliveryErrors();
  /**
   * The boot id of each target that has pulled from this process. An ack from any other boot is late or a
   * duplicate.
   */
  private readonly pulledBy = new Map<string, string>();
  private hints: HintLedger | undefined;

  constructor(store: Store, replicas: Replicas, runner: Runner, firstPullId: number) {
    this.store = store;
    this.replicas = replicas;
    this.runner = runner;
    this.inbox = new Inbox(runner, 'hint_merge');
    this.pulls = new HintPulls(firstPullId);
  }

  adopt(hints: HintLedger): void {
    this.hints = hints;
    this.inbox = new Inbox(this.runner, 'hint_merge');
  }

  /** Returns the peers that hold hints for this node. */
  hintHolders({ now }: Cycle): readonly string[] {
    return this.pulls.holders(now.monoMs);
  }

  /** Offers hints to every live target, and advances the ledger's background scan. Called once a second. */
  offerAll(cycle: Cycle, isAlive: (name: string) => boolean): void {
    if (this.hints === undefined) return;
    const lost = this.hints.scanSlice();
    if (lost > 0) cycle.effects.push(log('alarm', 'hint_lost', { hints: lost }));
    const { backlogs } = this.hints;
    this.errors.retain((target) => backlogs.some((backlog) => backlog.target === target));
    for (const { target } of backlogs) {
      if (!isAlive(target)) this.errors.record(target, 'away', cycle.now.monoMs);
      else if (this.store.readOnly) this.errors.record(target, 'holder_full', cycle.now.monoMs);
      else this.offer(cycle, target);
    }
  }

  /** Returns a summary of the hints held for each target, for operators. */
  held({ now }: Cycle): HeartbeatAck['hintsHeld'] {
    return (this.hints?.backlogs ?? []).map(({ target, keys, bytes, oldestAtMs }) => ({
      target,
      keys,
      bytes,
      oldestAgeMs: Math.max(0, Math.floor(now.wallMs - oldestAtMs)),
      lastFailure: this.errors.lastFor(target, now.monoMs),
    }));
  }

  offer(cycle: Cycle, target: string): void {
    const keys = this.hints?.countFor(target) ?? 0;
    if (keys === 0 || this.store.readOnly) return;
    cycle.effects.push(toPeer(target, { kind: 'hintOffer', keys }));
    this.errors.onOffer(target, cycle.now.monoMs);
  }

  /** Handles a hint message. The caller has checked that the sender uses our topology. */
  receive(cycle: Cycle, from: string, boot: string, message: HintMessage): void {
    switch (message.kind) {
      case 'hintOffer': {
        if (!this.store.hasRoomFor('copies')) {
          this.pulls.decline(from, message.keys, cycle.now.monoMs);
          if (message.keys > 0) cycle.effects.push(toPeer(from, { kind: 'hintRefused', why: 'full' }));
          return;
        }
        if (this.inbox.hasFrom(from)) this.pulls.extend(from, cycle.now.monoMs);
        const pull = this.pulls.onOffer(from, message.keys, cycle.now.monoMs);
        if (pull !== undefined) cycle.effects.push(toPeer(from, { kind: 'hintPull', ...pull }));
        return;
      }
      case 'hintPull':
        this.errors.onPull(from);
        this.pulledBy.set(from, boot);
        if (message.after.length > 0) checkFullKey(message.after);
        this.runner.submit(cycle, 'hint_page', this.respondTo(from, message), from);
        return;
      case 'hintPage':
        if (!this.pulls.expects(from, message)) return;
        this.inbox.add(
          cycle,
          message.entries,
          (later, entries, isLast) =>
            this.onPage(later, from, { ...message, entries, more: message.more || !isLast }),
          from,
        );
        return;
      case 'hintAck':
        // Recording a delivery is a write. In a read-only store it would fail the commit and interrupt reads, so
        // the hint is offered again later.
        if (this.store.readOnly) return;
        if (this.pulledBy.get(from) === boot)
          for (const { key, digest } of message.entries) this.hints?.markDelivered(from, key, digest);
        if (this.hints?.countFor(from) === 0)
          cycle.effects.push(toPeer(from, { kind: 'hintOffer', keys: 0 }));
        return;
      case 'hintRefused':
        if ((this.hints?.countFor(from) ?? 0) > 0) this.errors.record(from, message.why, cycle.now.monoMs);
    }
  }

  private respondTo(target: string, { id, after }: MessageOf<'hintPull'>): Slice {
    return (cycle, size) => {
      if (this.hints === undefined) return undefined;
      const { pages, work } = this.hints.page(target, after, size);
      for (const page of pages) cycle.effects.push(toPeer(target, { kind: 'hintPage', id, ...page }));
      return work;
    };
  }

  private onPage(cycle: Cycle, from: string, page: MessageOf<'hintPage'>): void {
    if (!this.pulls.expects(from, page) || !this.store.hasRoomFor('copies')) return;
    const merged = this.replicas.mergeFromPeer(cycle, from, page.entries);
    if (merged === undefined || merged.length < page.entries.length)
      cycle.effects.push(toPeer(from, { kind: 'hintRefused', why: 'unmerged' }));
    if (merged === undefined) return;
    const entries = merged.map(({ entry }) => entry);
    const { ack, pull } = this.pulls.onPageMerged(from, page, entries, cycle.now.monoMs);
    if (ack.entries.length > 0) cycle.effects.push(toPeer(from, { kind: 'hintAck', ...ack }));
    if (pull !== undefined) cycle.effects.push(toPeer(from, { kind: 'hintPull', ...pull }));
  }
}
