import { type ReplicaState, SLOW_REPLICA_MS } from '@circlet/shared/api/dev.ts';
import type { MemoryBus } from '@circlet/shared/io/memory-bus.ts';
import type { Transport } from '@circlet/shared/host/ports.ts';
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

/** A storage node of an embedded cluster, which can be stopped and started again on the same data. */
export class EmbeddedReplica {
  /** While it is `cut-off`, frames to and from the pod are lost without a report, as in a network partition. */
  link: Exclude<ReplicaState, 'stopped'> = 'running';
  private readonly bus: MemoryBus;
  private readonly options: Options;
  private running: { readonly pod: StoragePod; readonly transport: { close(): void } } | undefined;

  constructor(bus: MemoryBus, options: Options) {
    this.bus = bus;
    this.options = options;
  }

  get name(): string {
    return this.options.name;
  }

  get state(): ReplicaState {
    if (this.running === undefined) return 'stopped';
    return this.link;
  }

  /** Undefined while the pod is stopped. */
  get contents(): Pick<StoragePod, 'peek' | 'hintsHeld'> | undefined {
    return this.running?.pod;
  }

  get isMember(): boolean {
    return this.knowsMember(this.name);
  }

  knowsMember(member: string): boolean {
    return this.running?.pod.topology?.members.some(({ name }) => name === member) === true;
  }

  /** A member is up when it is ready for requests. A spare is up when it has learned the topology. */
  get isUp(): boolean {
    const pod = this.running?.pod;
    return pod?.topology !== undefined && (pod.readiness.ready || !this.isMember);
  }

  holdsHintsFor(name: string): boolean {
    return this.contents?.hintsHeld.some(({ target }) => target === name) === true;
  }

  /** Does nothing if the pod is running. */
  start(): void {
    if (this.running !== undefined) return;
    const { options } = this;
    const transport = this.bus.connect(options.cluster, 'storage', options.name);
    const pod = new StoragePod({ ...SETTINGS, ...options, transport: this.severable(transport) });
    this.running = { pod, transport };
  }

  /** Makes a running pod hand over its data and leave the cluster. */
  drain(): void {
    this.running?.pod.drain();
  }

  /** Does nothing if the pod is stopped. */
  stop(): void {
    this.running?.transport.close();
    this.running?.pod.stop();
    this.running = undefined;
  }

  private severable(transport: Transport): Transport {
    return {
      payloadBytesMax: transport.payloadBytesMax,
      send: (subject, frame, token) => {
        if (this.link !== 'cut-off') transport.send(subject, frame, token);
      },
      listen: (listener) =>
        transport.listen({
          frame: (bytes) => {
            if (this.link === 'running') listener.frame(bytes);
            if (this.link === 'slow') setTimeout(() => listener.frame(bytes), SLOW_REPLICA_MS).unref();
          },
          undelivered: (token) => listener.undelivered(token),
          connected: (isUp) => listener.connected(isUp),
        }),
    };
  }
}
