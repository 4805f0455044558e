import type { MemoryBus } from '@circlet/shared/adapters/memory-bus.ts';
import { StoragePod, type StoragePodOptions } from '@circlet/storage/pod.ts';

type Options = Omit<StoragePodOptions, keyof typeof SETTINGS | 'transport'>;

const SETTINGS = {
  // Waiting for a peer's message proves that other NATS servers route to the pod, and takes up to a second.
  // An in-process bus has no routes.
  peerWaitMs: 0,
  hintKeysMax: 1_000_000,
  hintBytesMax: 10 * 1024 ** 3,
  joins: { zone: 'default', weight: 1 },
  repair: {
    everyMs: 5_000,
    bytesPerSecond: 8 * 1024 * 1024,
    scrubRowsPerSecond: 500,
    reapEveryMs: 86_400_000,
  },
};

/** A storage pod of an embedded cluster, which can be stopped and started again on the same data. */
export class EmbeddedReplica {
  private readonly bus: MemoryBus;
  private readonly options: Options;
  private running: { readonly pod: StoragePod; readonly transport: { close(): void } } | undefined;

  constructor(bus: MemoryBus, options: Options) {
    this.bus = bus;
    this.options = options;
  }

  get isMember(): boolean {
    return this.running?.pod.topology?.members.some(({ name }) => name === this.options.name) === true;
  }

  /** A member is up when it is ready for requests. A spare is up when it has learned the topology. */
  get isUp(): boolean {
    const pod = this.running?.pod;
    return pod?.topology !== undefined && (pod.readiness.ready || !this.isMember);
  }

  holdsHintsFor(name: string): boolean {
    return this.running?.pod.holdsHintsFor(name) === true;
  }

  /** Does nothing if the pod is running. */
  start(): void {
    if (this.running !== undefined) return;
    const { options } = this;
    const transport = this.bus.connect(options.cluster, 'storage', options.name);
    this.running = { pod: new StoragePod({ ...SETTINGS, ...options, transport }), transport };
  }

  /** Does nothing if the pod is stopped. */
  stop(): void {
    this.running?.transport.close();
    this.running?.pod.stop();
    this.running = undefined;
  }
}
