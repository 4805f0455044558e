import { must } from '@circlet/shared/assert.ts';
import { toHex } from '@circlet/shared/codec/bytes.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { decodeTopology, type Topology } from '@circlet/shared/ring/topology.ts';
import type { StorageEvent } from '../src/core/effects.ts';
import { MemoryStore } from '../src/core/store/memory-store.ts';
import { configOf, Pod, wired } from './pods.ts';
import { diskOf } from './ring.ts';

/**
 * Nodes that found a cluster while the test decides everything else: which frame arrives when and how often,
 * which node crashes before or after a commit, and which loses its disk. Frames are kept for replay. Only
 * messages about topologies are carried.
 */
export const NAMES = ['a', 'b', 'c'];
const CONFIG = configOf(...NAMES);
const CARRIED = new Set<string>([
  'topologyRequest',
  'topologyResponse',
  'foundingRequest',
  'foundingResponse',
]);

export type Crash = 'beforeCommit' | 'afterCommit';

interface Sent {
  readonly to: string;
  readonly header: FrameHeader;
  readonly message: Message;
}

export class FoundingWorld {
  /** Every frame ever sent. */
  readonly sent: Sent[] = [];
  /** The frames not yet delivered, in order. */
  pending: Sent[] = [];
  readonly logs: (LogEvent & { readonly by: string })[] = [];
  /** Every topology that any node has adopted, by its encoding. */
  readonly documents = new Map<string, Topology>();
  /** Every signature that each disk has stored, by disk id. */
  readonly signatures = new Map<string, Set<string>>();
  /** Events handled so far. */
  events = 0;
  /** Called before each event. Returns whether the node crashes before or after the commit. */
  crashPoint: (name: string) => Crash | undefined = () => undefined;
  private readonly pods = new Map<string, Pod>();
  private readonly disks = new Map<string, MemoryStore>();
  private fresh = 0;
  private boots = 0;

  start(name: string): void {
    const store = this.disks.get(name) ?? this.freshDisk(name);
    const boot = `boot-${String(this.boots++).padStart(6, '0')}`;
    this.pods.set(name, new Pod(name, boot, { store, founding: CONFIG }));
    this.handle(name, { kind: 'start' });
    this.handle(name, { kind: 'bus', up: true });
  }

  startAll(): void {
    for (const name of NAMES) if (!this.pods.has(name)) this.start(name);
  }

  restart(name: string): void {
    this.pods.delete(name);
    this.start(name);
  }

  /** Restarts the node with a new, empty disk. */
  wipe(name: string): void {
    this.freshDisk(name);
    this.restart(name);
  }

  poll(name: string): void {
    this.handle(name, { kind: 'timer', timer: { kind: 'founding' } });
  }

  deliverNext(): void {
    const next = this.pending.shift();
    if (next !== undefined) this.deliver(next);
  }

  deliver({ to, header, message }: Sent): void {
    this.handle(to, { kind: 'message', from: header, message });
  }

  /** Removes and returns the i-th pending frame, modulo their number. */
  take(i: number): Sent | undefined {
    return this.pending.splice(i % Math.max(1, this.pending.length), 1)[0];
  }

  /** Starts all nodes and delivers every frame, for enough rounds that nothing more changes. */
  settle(): void {
    for (let round = 0; round < 8; round++) {
      this.startAll();
      for (const name of NAMES) this.poll(name);
      while (this.pending.length > 0) this.deliverNext();
    }
  }

  epochs(): readonly (number | undefined)[] {
    return NAMES.map((name) => this.pods.get(name)?.epoch);
  }

  mismatches(by: string): readonly string[] {
    return this.logs.flatMap(({ by: logger, event, fields }) =>
      logger === by && event === 'founding_mismatch' ? [`${fields?.['from']}: ${fields?.['reason']}`] : [],
    );
  }

  disk(name: string): string {
    return must(this.disks.get(name), `${name} has a disk`).disk;
  }

  private freshDisk(name: string): MemoryStore {
    const store = new MemoryStore(diskOf(`${name}-${this.fresh++}.`));
    this.disks.set(name, store);
    return store;
  }

  private handle(name: string, event: StorageEvent): void {
    const pod = this.pods.get(name);
    if (pod === undefined) return;
    const crash = this.crashPoint(name);
    this.events++;
    pod.store.begin();
    const effects = pod.node.handle(event, { monoMs: this.events, wallMs: 1_700_000_000_000 });
    if (crash === 'beforeCommit') {
      pod.store.rollback();
      this.pods.delete(name);
      return;
    }
    pod.store.commit();
    this.observe(pod);
    if (crash === 'afterCommit') {
      this.pods.delete(name);
      return;
    }
    for (const effect of effects) {
      if (effect.kind === 'epoch') Object.assign(pod, { epoch: effect.epoch, topology: effect.topology });
      else if (effect.kind === 'log') this.logs.push({ ...effect.entry, by: name });
      else if (effect.kind === 'send' && effect.to.role === 'storage' && CARRIED.has(effect.message.kind)) {
        const others = NAMES.filter((other) => other !== name);
        const receivers = effect.to.name === '*' ? others : [effect.to.name];
        const header = { ...pod.header, toBoot: effect.to.boot };
        for (const to of receivers) {
          for (const received of wired(header, effect.message)) {
            const frame = { to, ...received };
            this.sent.push(frame);
            this.pending.push(frame);
          }
        }
      }
    }
  }

  /** Records the node's committed topology and signature. */
  private observe({ store }: Pod): void {
    const document = store.readMeta('topology');
    if (document !== undefined) this.documents.set(toHex(document), decodeTopology(document));
    const signature = store.readMeta('signature');
    if (signature === undefined) return;
    const signed = this.signatures.get(store.disk) ?? new Set();
    this.signatures.set(store.disk, signed.add(toHex(signature)));
  }
}
