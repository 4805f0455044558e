import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import type { HostEvent } from '@circlet/shared/host/host.ts';
import { type Address, EVERY_STORAGE, type Machine, type Now } from '@circlet/shared/host/machine.ts';
import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { logNameOf } from '@circlet/shared/protocol/log-names.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { NO_TOPOLOGY } from '@circlet/shared/ring/topology.ts';
import { type ChangeRequest, Changes } from './admin/changes.ts';
import type { ClientRequest } from './client.ts';
import { Listings, type ListRequest } from './list/listing.ts';
import { Losses, type LossRequest } from './admin/hint-discards.ts';
import { Membership } from './cluster/cluster-state.ts';
import { ECHO_RETRY_MS } from './cluster/node-view.ts';
import { Operations } from './rpc/operations.ts';
import { type RequestLimits, Requests } from './request/requests.ts';
import { type CoordinatorEffect, type CoordinatorTimer, Step } from './step.ts';

export interface RequestEvent {
  readonly kind: 'request';
  readonly request: ClientRequest;
}

/** An operator wants something of the members. */
export interface ChangeEvent {
  readonly kind: 'change';
  readonly request: ChangeRequest;
}

/** An operator asks for hints to be given up. */
export interface LossEvent {
  readonly kind: 'loss';
  readonly request: LossRequest;
}

/** An operator wants a backup of this pod; its pulse says what comes of it. */
export interface BackupEvent {
  readonly kind: 'backup';
  readonly node: string;
}

/** A client wants to know what keys there are. */
export interface ListEvent {
  readonly kind: 'list';
  readonly request: ListRequest;
}

export type AskedEvent = RequestEvent | ListEvent | ChangeEvent | LossEvent | BackupEvent;
export type CoordinatorEvent = HostEvent<CoordinatorTimer> | AskedEvent;

export interface CoordinatorOptions extends RequestLimits {
  readonly cluster: string;
  readonly clusterKey: SipKey;
  readonly siblingsMax: number;
}

/**
 * The coordinator's machine. A client's request becomes reads and writes; they ask storage pods, as far as those are known:
 *
 *     requests -> operations (read, write) -> membership
 *
 * It keeps nothing that matters: another coordinator can serve the next request of any client.
 */
export class Coordinator implements Machine<CoordinatorEvent, CoordinatorEffect> {
  mutations = 0;
  readonly membership: Membership;
  private readonly step = new Step();
  private readonly operations: Operations;
  private readonly requests: Requests;
  private readonly changes: Changes;
  private readonly losses: Losses;
  private readonly listings: Listings;

  constructor(options: CoordinatorOptions) {
    const { cluster, clusterKey, siblingsMax } = options;
    this.membership = new Membership(this.step, cluster, clusterKey, options.smallBytesMax);
    this.operations = new Operations(this.step, this.membership, clusterKey, siblingsMax);
    this.requests = new Requests(this.step, this.membership, this.operations, options);
    this.changes = new Changes(this.step, this.membership);
    this.losses = new Losses(this.step, this.membership);
    this.listings = new Listings(this.step, this.membership, this.operations);
  }

  /** Requests of clients that wait for their answer. */
  get active(): number {
    return this.requests.active;
  }

  /** Bytes that are reserved for their values. */
  get bytesHeld(): number {
    return this.requests.bytesHeld;
  }

  handle(event: CoordinatorEvent, now: Now): readonly CoordinatorEffect[] {
    this.step.begin(now);
    this.mutations++;
    switch (event.kind) {
      case 'start':
        this.step.effects.push({ kind: 'epoch', epoch: 0, topology: NO_TOPOLOGY });
        this.pulse();
        break;
      case 'request':
        this.requests.begin(event.request);
        break;
      case 'list':
        this.listings.begin(event.request);
        break;
      case 'change':
        this.changes.begin(event.request);
        break;
      case 'loss':
        this.losses.begin(event.request);
        break;
      case 'backup':
        this.step.send(this.membership.node(event.node).address, { kind: 'backupRequest' });
        break;
      case 'message':
        this.receive(event.from, event.message);
        break;
      case 'timer':
        this.timer(event.timer);
        break;
      case 'undelivered':
        this.undelivered(event.to, event.ids);
        break;
      case 'bus':
        this.membership.connected(event.up);
        break;
      case 'rerouted':
        this.operations.askAgain(undefined);
        break;
      case 'stop':
        break;
    }
    return this.step.effects;
  }

  private receive(from: FrameHeader, message: Message): void {
    if (from.role !== 'storage') return;
    const { membership, operations } = this;
    const view = membership.heard(from, message.kind === 'heartbeatAck');
    try {
      switch (message.kind) {
        case 'leadReply':
        case 'mergeReply':
        case 'readReply':
        case 'oversize':
        case 'listReply':
          operations.replied(from, message);
          break;
        case 'refused':
          operations.refused(from, message);
          break;
        case 'sequencePassed':
          operations.passed(from, message.id);
          break;
        case 'changeResponse':
          if (!this.changes.told(from.name, from.epoch, message))
            this.step.log('warn', 'unexpected_answer', { kind: logNameOf(message.kind), from: from.name });
          break;
        case 'discardResponse':
          this.losses.told(from.name, message);
          break;
        case 'heartbeatAck':
          if (view !== undefined) membership.heartbeatAck(from, view, message);
          break;
        case 'rerouted':
          operations.askAgain(from.name);
          break;
        case 'topologyResponse':
          if (!membership.told(from, message.document)) break;
          operations.restart();
          membership.echoAll();
          break;
        case 'topologyRequest':
          membership.tell(from);
          break;
        default:
          this.step.log('warn', 'unexpected_message', { kind: logNameOf(message.kind), from: from.name });
      }
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.step.log('warn', 'bad_state', { from: from.name, reason: error.message });
    }
  }

  private timer(timer: CoordinatorTimer): void {
    switch (timer.kind) {
      case 'heartbeat':
        this.pulse();
        break;
      case 'change':
        this.changes.check(timer.step);
        break;
      case 'loss':
        this.losses.expire(timer.messageId);
        break;
      case 'admission':
        this.requests.admission.expire(timer.id);
        break;
      case 'operations':
        this.operations.check(timer.atMs);
        break;
    }
  }

  private pulse(): void {
    this.step.wake(ECHO_RETRY_MS, { kind: 'heartbeat' });
    this.operations.forgetUnanswered();
    if (this.membership.isConnected) this.membership.echoAll();
  }

  private undelivered(to: Address, ids: readonly number[]): void {
    if (to.role !== 'storage' || to.name === EVERY_STORAGE.name) return;
    this.operations.undelivered(to.name, ids);
    this.changes.undelivered(to.name, ids);
    this.losses.undelivered(to.name, ids);
  }
}
