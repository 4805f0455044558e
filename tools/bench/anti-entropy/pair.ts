import { TimerQueue } from '@circlet/shared/host/timer-queue.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { decodeFrame } from '@circlet/shared/protocol/frame.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { planPlacement } from '@circlet/shared/placement/planner.ts';
import { encodeTopology } from '@circlet/shared/ring/topology.ts';
import { isAntiEntropyMessage } from './messages.ts';
import type { StorageEffect, StorageEvent } from '@circlet/storage/core/effects.ts';
import { Owner, ownCpuUs } from './owner.ts';

export interface ReceivedFrame {
  readonly from: string;
  readonly bytes: number;
  readonly messages: readonly Message[];
}

/**
 * Two nodes that both own every key, and the bus between them, on a virtual clock. Frames are real: each is
 * encoded, travels for a millisecond, and is decoded.
 */
export class Pair {
  nowMs = 0;
  readonly ahead: Owner;
  readonly behind: Owner;
  /** Called when a frame with an anti-entropy message arrives. */
  onFrame: (frame: ReceivedFrame) => void = () => undefined;
  /** Called after an owner has handled and committed the messages. */
  onHandled: (messages: readonly Message[]) => void = () => undefined;
  onLog: (owner: Owner, entry: LogEvent) => void = () => undefined;
  private readonly queue = new TimerQueue<() => void>();

  constructor(directory: string) {
    this.ahead = new Owner('storage-0', directory, 1);
    this.behind = new Owner('storage-1', directory, 2);
    this.storeTopology();
  }

  get owners(): readonly Owner[] {
    return [this.ahead, this.behind];
  }

  /** Starts the owners half a second apart, since the timers of real pods do not fire at the same instant. */
  start(): void {
    this.owners.forEach((owner, i) => {
      owner.start();
      this.queue.push(i * 500, () => {
        this.handle(owner, [{ kind: 'start' }]);
        this.handle(owner, [{ kind: 'bus', up: true }]);
      });
    });
  }

  /** Runs until `isDone` holds. Throws after `limitMs` of virtual time. */
  runUntil(isDone: () => boolean, limitMs: number, description: string): void {
    const endMs = this.nowMs + limitMs;
    while (!isDone()) {
      const dueMs = this.queue.nextMs;
      if (dueMs === undefined || dueMs > endMs)
        throw new Error(`timed out after ${limitMs} virtual ms, waiting for: ${description}`);
      this.nowMs = dueMs;
      this.queue.pop(dueMs)?.();
    }
  }

  run(ms: number): void {
    const endMs = this.nowMs + ms;
    this.queue.push(endMs, () => undefined);
    this.runUntil(() => this.nowMs >= endMs, ms, 'over');
  }

  handle(owner: Owner, events: readonly StorageEvent[]): readonly StorageEffect[] {
    const effects = owner.runGroup(events, this.nowMs);
    const outgoing = new Map<Owner, Message[]>();
    for (const effect of effects) {
      switch (effect.kind) {
        case 'send':
          for (const to of this.owners) {
            const isRecipient = effect.to.role === 'storage' && [to.name, '*'].includes(effect.to.name);
            if (!isRecipient) continue;
            const messages = outgoing.get(to) ?? [];
            messages.push(effect.message);
            outgoing.set(to, messages);
          }
          break;
        case 'schedule': {
          const event: StorageEvent = { kind: 'timer', timer: effect.timer };
          this.queue.push(this.nowMs + effect.afterMs, () => this.handle(owner, [event]));
          break;
        }
        case 'epoch':
          owner.epoch = effect.epoch;
          owner.topology = effect.topology;
          break;
        case 'log':
          this.onLog(owner, effect.entry);
          break;
        default:
          throw new Error(`unexpected effect from a storage node: ${effect.kind}`);
      }
    }
    for (const [to, messages] of outgoing) this.send(owner, to, messages);
    return effects;
  }

  private send(from: Owner, to: Owner, messages: readonly Message[]): void {
    for (const bytes of from.framesOf(messages))
      this.queue.push(this.nowMs + 1, () => this.receive(to, bytes));
  }

  private receive(to: Owner, bytes: Uint8Array): void {
    const beganUs = ownCpuUs();
    const { header, messages } = decodeFrame(bytes);
    if (messages.some(isAntiEntropyMessage)) {
      to.framesUs += ownCpuUs() - beganUs;
      this.onFrame({ from: header.name, bytes: bytes.length, messages });
    }
    this.handle(
      to,
      messages.map((message) => ({ kind: 'message', from: header, message })),
    );
    this.onHandled(messages);
  }

  private storeTopology(): void {
    const members = this.owners.map(({ name, store: { disk } }) => ({ name, disk, zone: 'z', weight: 1 }));
    const placement = planPlacement(undefined, members, { vnodes: 256, replicas: 2 });
    const topology = encodeTopology({
      cluster: 'bench',
      generation: 'incarnation-0001',
      epoch: 1,
      replicas: 2,
      members: members.map((member) => ({ ...member, state: 'active' as const })),
      owners: placement.map((names) =>
        names.map((name) => members.findIndex((member) => member.name === name)),
      ),
      move: undefined,
      reaping: undefined,
      reaped: undefined,
      lost: [],
    });
    for (const { store } of this.owners) {
      store.begin();
      store.writeMeta('topology', topology);
      store.commit();
    }
  }
}
