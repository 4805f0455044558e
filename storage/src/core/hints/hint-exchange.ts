import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { HeartbeatAck } from '@circlet/shared/protocol/coordinator-node/heartbeat.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { PageAssembler } from '@circlet/shared/protocol/pages.ts';
import type { WireStatePart } from '@circlet/shared/protocol/state-part.ts';
import { checkFullKey, type FullKey } from '@circlet/shared/ring/key.ts';
import { MergeQueue } from '../background/inbox.ts';
import type { Slice, Runner } from '../background/runner.ts';
import { log, toPeer, type Cycle } from '../effects.ts';
import { type HintLedger, NO_KEY } from './hint-ledger.ts';
import { HintDeliveryErrors } from './hint-delivery-errors.ts';
import type { Replicas } from '../replica/replicas.ts';
import type { Store } from '../store/store.ts';
import type { RequestWindow } from '../transfer/request-window.ts';
import { type Fetch, Requester, type RowRequest } from '../transfer/requester.ts';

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
  private inbox: MergeQueue;
  private readonly requester: Requester<Pull>;
  private readonly pulls = new Map<string, Pull>();
  /** When each holder last reported that it has hints for this node. */
  private readonly offers = new Map<string, number>();
  private readonly errors = new HintDeliveryErrors();
  /**
   * The boot id of each target that has pulled from this process. An ack from any other boot is late or a
   * duplicate.
   */
  private readonly pulledBy = new Map<string, string>();
  private hints: HintLedger | undefined;

  constructor(store: Store, replicas: Replicas, runner: Runner, window: RequestWindow, firstId: number) {
    this.store = store;
    this.replicas = replicas;
    this.runner = runner;
    this.inbox = new MergeQueue(runner, 'hint_merge');
    this.requester = new Requester({
      window,
      firstId,
      mayAsk: (peer, cycle) => this.isHolder(peer, cycle) && store.hasRoomFor('copies'),
      takesMany: false,
      send: (cycle, { id, fetch: pull }) => {
        cycle.effects.push(toPeer(pull.peer, { kind: 'hintPull', id, after: pull.after }));
        // A retry begins at the first hint, because a move counts only unbroken passes (`hint-passes.ts`).
        pull.after = NO_KEY;
        pull.parts.clear();
      },
    });
  }

  adopt(hints: HintLedger): void {
    this.hints = hints;
    this.requester.clear();
    this.pulls.clear();
    this.inbox = new MergeQueue(this.runner, 'hint_merge');
  }

  /** Returns the peers that hold writes which this owner may lack (rule 7). */
  hintHolders(cycle: Cycle): readonly string[] {
    if (this.offers.size === 0) return NO_HOLDERS;
    for (const peer of this.offers.keys()) if (!this.isHolder(peer, cycle)) this.offers.delete(peer);
    return [...this.offers.keys()].toSorted();
  }

  private isHolder(peer: string, { now }: Cycle): boolean {
    return now.monoMs - (this.offers.get(peer) ?? Number.NEGATIVE_INFINITY) <= OFFER_TTL_MS;
  }

  /** Offers hints to every live target, and advances the ledger's background scan. Called once a second. */
  offerAll(cycle: Cycle, isAlive: (name: string) => boolean): void {
    if (this.hints === undefined) return;
    this.requester.tick(cycle);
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
    return (this.hints?.possibleBacklogs(now.wallMs) ?? []).map(({ target, keys, bytes, oldestAtMs }) => ({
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
      case 'hintOffer':
        this.onOffer(cycle, from, message.keys);
        return;
      case 'hintPull':
        this.errors.onPull(from);
        this.pulledBy.set(from, boot);
        if (message.after.length > 0) checkFullKey(message.after);
        this.runner.submit(cycle, 'hint_page', this.respondTo(from, message), from);
        return;
      case 'hintPage':
        this.onPage(cycle, from, message);
        return;
      case 'hintAck':
        // Recording a delivery is a write. In a read-only store it would fail the commit and interrupt reads, so
        // the hint is offered again later.
        if (this.store.readOnly) return;
        if (this.pulledBy.get(from) === boot)
          for (const { key, digest } of message.entries) this.hints?.markDelivered(from, key, digest);
        if (this.hints?.countFor(from) === 0 && !this.hints.isCounting)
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

  private onOffer(cycle: Cycle, peer: string, keys: number): void {
    if (keys === 0) {
      this.offers.delete(peer);
      return;
    }
    this.offers.set(peer, cycle.now.monoMs);
    if (!this.store.hasRoomFor('copies')) {
      cycle.effects.push(toPeer(peer, { kind: 'hintRefused', why: 'full' }));
    } else if (!this.pulls.has(peer)) {
      const pull: Pull = { peer, after: NO_KEY, parts: new Map() };
      this.pulls.set(peer, pull);
      this.requester.add(pull);
    }
    this.requester.tick(cycle);
  }

  private onPage(cycle: Cycle, from: string, page: MessageOf<'hintPage'>): void {
    const request = this.requester.onPage(cycle, from, page.id, page.entries);
    if (request === undefined) return;
    request.waiting++;
    this.inbox.add(cycle, page.entries, (later, entries, isLast) => {
      if (isLast) request.waiting--;
      this.merge(later, request, { ...page, entries, more: page.more || !isLast });
    });
  }

  private merge(cycle: Cycle, request: RowRequest<Pull>, page: MessageOf<'hintPage'>): void {
    if (!this.requester.isOpen(request) || !this.store.hasRoomFor('copies')) return;
    const pull = request.fetch;
    const from = pull.peer;
    const merged = this.replicas.mergeFromPeer(cycle, from, page.entries);
    if (merged === undefined || merged.length < page.entries.length)
      cycle.effects.push(toPeer(from, { kind: 'hintRefused', why: 'unmerged' }));
    if (merged === undefined) return;
    this.replicas.rows?.delivered(merged);
    const complete = merged.filter(({ entry }) => addPart(pull, entry));
    const entries = complete.map(({ entry: { key, digest } }) => ({ key, digest }));
    if (entries.length > 0) cycle.effects.push(toPeer(from, { kind: 'hintAck', entries }));
    if (page.more) return;
    if (page.next.length > 0) {
      // Copy the cursor, which is a view into the frame.
      pull.after = page.next.slice();
      this.requester.advance(cycle, pull);
    } else {
      this.pulls.delete(from);
      this.requester.finish(cycle, pull);
    }
  }
}

/** One pass over the hints that a holder has for this node. The holder's next offer starts another. */
interface Pull extends Fetch {
  after: FullKey;
  /** For each state that arrives in several parts, the parts merged so far. */
  readonly parts: Map<string, PageAssembler>;
}

/** Records a merged part. Returns whether its state is now complete. */
function addPart(pull: Pull, { key, digest, part, parts }: WireStatePart): boolean {
  if (parts === 1) return true;
  const assembler = pull.parts.get(latin1(key)) ?? new PageAssembler();
  pull.parts.set(latin1(key), assembler);
  return assembler.add(digest, part, parts);
}

const NO_HOLDERS: readonly string[] = [];
/** Holders repeat their offers every second. */
const OFFER_TTL_MS = 5_000;
