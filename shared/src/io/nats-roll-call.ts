import { randomBytes } from 'node:crypto';
import type { NatsConnection } from '@nats-io/transport-node';
import { DecodeError } from '../codec/bytes.ts';
import type { SipKey } from '../hash/siphash.ts';
import { EVERY_STORAGE, type Role } from '../host/machine.ts';
import type { Identity } from '../host/outbox.ts';
import { decodeFrame, FrameBuilder } from '../protocol/frame.ts';
import { scoutName } from '../protocol/coordinator-node/heartbeat.ts';
import type { Message } from '../protocol/message.ts';
import { subjectOf, undeliveredPrefix } from '../protocol/subjects.ts';
import { NO_TOPOLOGY } from '../ring/topology.ts';
import { identityOf } from './identity.ts';

/** A call waits this many ticks. A pause of this process then costs one tick, and not the answers. */
const TICKS = 4;
const TICK_MS = 100;

/**
 * Asks which storage nodes answer through one server. It sends ordinary heartbeats on the subjects of its role, so it
 * needs no further permissions. It uses a name of its own, so that its
 * subscription attracts none of the process's frames.
 *
 * The absence of "no responders" would not do as an answer: a server whose routes hang keeps their subscriptions.
 */
export class RollCall {
  private readonly identity: Identity;
  private readonly builder = new FrameBuilder();
  private frames = 0;

  constructor(cluster: string, clusterKey: SipKey, role: Role) {
    this.identity = identityOf(cluster, clusterKey, role, scoutName(randomBytes(8)));
  }

  /** Without `names`, asks every node that has a topology. Returns undefined if the server did not respond. */
  async call(
    connection: NatsConnection,
    names: readonly string[] | undefined,
  ): Promise<ReadonlySet<string> | undefined> {
    const { cluster, role, name } = this.identity;
    const undelivered = undeliveredPrefix(cluster, role, name);
    const asked = names ?? [EVERY_STORAGE.name];
    const awaited = new Set(asked);
    const answered = new Set<string>();
    const over = Promise.withResolvers<void>();
    let isServerHeard = false;
    const settle = (node: string | undefined) => {
      if (node !== undefined) awaited.delete(node);
      if (awaited.size === 0 && isServerHeard) over.resolve();
    };
    // A denied subscription gets no answers, and the link reports the denial.
    const subscriptions = [
      connection.subscribe(subjectOf(cluster, 'storage', { role, name }), {
        callback: (error, message) => {
          const node = error === null ? this.senderOf(message.data) : undefined;
          if (node !== undefined && names?.includes(node) !== false) answered.add(node);
          settle(node);
        },
      }),
      connection.subscribe(`${undelivered}*`, {
        callback: (error, message) => {
          if (error === null) settle(asked[Number(message.subject.slice(undelivered.length))]);
        },
      }),
    ];
    const message: Message =
      names === undefined ? { kind: 'topologyRequest' } : { kind: 'heartbeat', id: 0, sentMs: 0 };
    for (const [i, node] of asked.entries()) {
      const subject = subjectOf(cluster, role, { role: 'storage', name: node });
      connection.publish(subject, this.frameOf(message), { reply: `${undelivered}${i}` });
    }
    const onPong = () => {
      isServerHeard = true;
      settle(undefined);
    };
    connection.flush().then(onPong, () => over.resolve());
    let ticks = 0;
    const ticker = setInterval(() => {
      ticks++;
      if (ticks === TICKS) over.resolve();
    }, TICK_MS).unref();
    await over.promise;
    clearInterval(ticker);
    for (const subscription of subscriptions) subscription.unsubscribe();
    return isServerHeard ? answered : undefined;
  }

  private frameOf(message: Message): Uint8Array {
    const { clusterMark: cluster, role, name, boot } = this.identity;
    const number = this.frames++;
    this.builder.begin({
      cluster,
      role,
      name,
      boot,
      toBoot: undefined,
      number,
      epoch: 0,
      topology: NO_TOPOLOGY,
    });
    this.builder.add(message);
    return this.builder.finish();
  }

  /** Returns undefined unless a storage node of this cluster sent the frame. */
  private senderOf(frame: Uint8Array): string | undefined {
    try {
      const { cluster, role, name } = decodeFrame(frame).header;
      return cluster === this.identity.clusterMark && role === 'storage' ? name : undefined;
    } catch (error) {
      if (error instanceof DecodeError) return undefined;
      throw error;
    }
  }
}
