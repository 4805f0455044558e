import { assert, must } from '@circlet/shared/assert.ts';
import type { Address, LogEvent } from '@circlet/shared/host/machine.ts';
import { decodeFrame, FrameBuilder, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import type { Message, MessageKind, MessageOf } from '@circlet/shared/protocol/message.ts';
import type { FoundingConfig } from '@circlet/shared/ring/founding.ts';
import { encodeTopology, NO_TOPOLOGY, Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import { VirtualNetwork } from '@circlet/shared/testing/virtual-network.ts';
import type { RepairOptions } from '../src/core/anti-entropy/anti-entropy.ts';
import type { Backups } from '../src/core/backup/backups.ts';
import type { StorageEffect, StorageEvent } from '../src/core/effects.ts';
import { MemoryStore } from '../src/core/store/memory-store.ts';
import { StorageNode } from '../src/core/node.ts';
import { DIGEST_KEY } from './one-key.ts';
import { diskOf } from './ring.ts';
import type { Locator, Store, Table } from '../src/core/store/store.ts';

/**
 * Storage machines on a bus with 1 ms of latency, with the test as the coordinator. There is no host: events
 * go in and effects come out. A host would drop duplicate frames; here they arrive, so every message but
 * `lead` must tolerate them.
 */
export const CLUSTER = 'test';
const MARK = 'cluster!';

export interface PodOptions {
  readonly store?: Store;
  readonly founding?: FoundingConfig;
  readonly founders?: readonly string[];
  readonly hintKeysMax?: number;
  readonly hintBytesMax?: number;
  readonly repair?: RepairOptions;
  readonly seed?: number;
  readonly backups?: Backups;
}

export class Pod {
  readonly name: string;
  readonly boot: string;
  readonly store: Store;
  readonly node: StorageNode;
  epoch = -1;
  topology = '';

  constructor(name: string, boot: string, options: PodOptions) {
    this.name = name;
    this.boot = boot;
    this.store = options.store ?? new MemoryStore(diskOf(name));
    this.node = new StorageNode({
      name,
      boot,
      cluster: CLUSTER,
      clusterKey: DIGEST_KEY,
      store: this.store,
      seed: options.seed ?? 7,
      founding: options.founding,
      founders: options.founders,
      hintKeysMax: options.hintKeysMax ?? 1000,
      hintBytesMax: options.hintBytesMax ?? 1024 ** 3,
      joins: { zone: 'default', weight: 1 },
      repair: options.repair,
      backups: options.backups,
      version: '1.2.3',
    });
  }

  get header(): FrameHeader {
    const { name, boot, epoch, topology } = this;
    return { cluster: MARK, role: 'storage', name, boot, toBoot: undefined, number: 0, epoch, topology };
  }
}

export class Net extends VirtualNetwork<Pod, StorageEvent, Message> {
  readonly logs: (LogEvent & { readonly by: string })[] = [];
  /** Every message that a node has sent. */
  readonly sent: { readonly from: string; readonly to: Address; readonly message: Message }[] = [];
  private boots = 0;

  /** Starts a process under this name, replacing any previous one. */
  start(name: string, options: PodOptions = {}): Pod {
    const pod = new Pod(name, `boot-${String(this.boots++).padStart(6, '0')}`, options);
    this.pods.set(name, pod);
    this.handle(pod, { kind: 'start' });
    this.schedule(0, pod, { kind: 'bus', up: true });
    return pod;
  }

  /** Handles one event in its own transaction. */
  handle(pod: Pod, event: StorageEvent): readonly StorageEffect[] {
    pod.store.begin();
    const effects = pod.node.handle(event, { monoMs: this.nowMs, wallMs: 1_700_000_000_000 + this.nowMs });
    if (!this.commit(pod)) return [];
    for (const effect of effects) this.perform(pod, effect);
    return effects;
  }

  /** Delivers a message from a coordinator, and returns the responses to that sender. */
  fromCoordinator(pod: Pod, message: Message, from: Partial<FrameHeader> = {}): readonly Message[] {
    const { epoch, topology, boot } = pod;
    const coordinator = {
      cluster: MARK,
      role: 'coordinator' as const,
      name: 'p',
      boot: 'coordinator',
      toBoot: boot,
      number: 0,
      epoch,
      topology,
    };
    const header = { ...coordinator, ...from };
    const effects = this.handle(pod, wired(header, message));
    return effects.flatMap((effect) =>
      effect.kind === 'send' && effect.to.name === header.name && effect.to.role === header.role
        ? [effect.message]
        : [],
    );
  }

  /** Delivers a message that claims to be from a storage node, and returns the responses to that sender. */
  fromPeer(
    pod: Pod,
    from: Partial<FrameHeader> & { readonly name: string },
    message: Message,
  ): readonly Message[] {
    return this.fromCoordinator(pod, message, {
      role: 'storage',
      boot: 'otherboot00',
      toBoot: undefined,
      ...from,
    });
  }

  events(name: string): readonly string[] {
    return this.logs.filter(({ by }) => by === name).map(({ event }) => event);
  }

  messages<K extends MessageKind>(kind: K, from?: string): readonly MessageOf<K>[] {
    return this.sent.flatMap(({ from: by, message }) =>
      isOf(message, kind) && (from === undefined || by === from) ? [message] : [],
    );
  }

  protected delayMs(): number {
    return 1;
  }

  /** Ends an event's transaction. Returns whether the process lives on to perform the effects. */
  protected commit(pod: Pod): boolean {
    pod.store.commit();
    return true;
  }

  private perform(pod: Pod, effect: StorageEffect): void {
    switch (effect.kind) {
      case 'send':
        this.send(pod, effect.to, effect.message);
        break;
      case 'schedule':
        this.schedule(effect.afterMs, pod, { kind: 'timer', timer: effect.timer });
        break;
      case 'epoch':
        pod.epoch = effect.epoch;
        pod.topology = effect.topology;
        break;
      case 'log':
        this.logs.push({ ...effect.entry, by: pod.name });
        break;
      default:
        throw new Error(`a storage node has no effect of kind ${effect.kind}`);
    }
  }

  protected send(pod: Pod, to: Address, message: Message): void {
    this.sent.push({ from: pod.name, to, message });
    const event = wired({ ...pod.header, toBoot: to.boot }, message);
    if (to.role !== 'storage') return;
    for (const name of to.name === '*' ? this.pods.keys() : [to.name]) {
      if (this.pods.has(name)) this.transmit(pod.name, name, message, event);
      else this.schedule(1, pod, { kind: 'undelivered', to, ids: [] });
    }
  }
}

/** Returns the event for a message that has passed through a frame. One that cannot be encoded fails here. */
export function wired(header: FrameHeader, message: Message): StorageEvent {
  const builder = new FrameBuilder();
  builder.begin(header);
  builder.add(message);
  const frame = decodeFrame(builder.finish());
  return { kind: 'message', from: frame.header, message: must(frame.messages[0], 'one message') };
}

export function configOf(...names: readonly string[]): FoundingConfig {
  const members = names.toSorted().map((name) => ({ name, zone: 'z', weight: 1 }));
  return { cluster: CLUSTER, vnodes: 16, replicas: 3, members };
}

/** Returns a store that already holds this topology. */
export function storeWith(
  name: string,
  topology: Topology,
  store: Store = new MemoryStore(diskOf(name)),
): Store {
  store.begin();
  store.writeMeta('topology', encodeTopology(topology));
  store.commit();
  return store;
}

/** Starts the members of a topology (those in `running`, or all) and waits until they are ready. */
export function readyNet(topology: Topology, options: PodOptions = {}, running?: readonly string[]): Net {
  const net = new Net();
  for (const { name } of topology.members) {
    if (running !== undefined && !running.includes(name)) continue;
    net.start(name, { store: storeWith(name, topology), ...options });
  }
  net.run(3000);
  for (const pod of net.pods.values()) must(pod.node.readiness.ready || undefined, `${pod.name} is ready`);
  net.logs.length = 0;
  net.sent.length = 0;
  return net;
}

export function ring(topology: Topology): Ring {
  return new Ring(topology, DIGEST_KEY);
}

export const NO_RING = { epoch: 0, topology: NO_TOPOLOGY };

function isOf<K extends MessageKind>(message: Message, kind: K): message is Message & MessageOf<K> {
  return message.kind === kind;
}

/** Makes an entry of a pod's store fail its checksum. */
export function damage({ store }: Pod, table: Table, at: Locator): void {
  assert(store instanceof MemoryStore, 'these pods use the memory store');
  store.damage(table, at);
}

let requests = 0;

/** Returns what every request needs: a unique id, and a deadline on the receiver's clock. */
export function fresh(net: Net): { readonly id: number; readonly deadlineMs: number } {
  return { id: ++requests, deadlineMs: net.nowMs + 5000 };
}
