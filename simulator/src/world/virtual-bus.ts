import { must } from '@circlet/shared/assert.ts';
import type { Transport, TransportListener } from '@circlet/shared/host/ports.ts';
import type { Role } from '@circlet/shared/host/machine.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { PAYLOAD_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { listenSubjects } from '@circlet/shared/protocol/subjects.ts';
import { PairMap } from './pair-map.ts';
import type { Process } from './process.ts';
import { Frame, type Match, Tap, type TapAction } from './tap.ts';
import type { VirtualTime } from './virtual-time.ts';

/** A pod's connection to the bus, for one boot. */
interface Endpoint {
  readonly id: string;
  readonly process: Process;
  readonly subjects: readonly string[];
  listener: TransportListener | undefined;
  /** Whether the server has this connection's subscriptions. */
  subscribed: boolean;
}

/** Random network faults, applied to each frame on its second hop. Probabilities are in [0, 1]. */
export interface Weather {
  /** Half of these frames vanish. The others arrive with one bit flipped, and their receiver must drop them. */
  readonly loss: number;
  readonly duplicate: number;
  /** The probability that a frame is delayed by up to `delayMs`, and so reordered. */
  readonly delay: number;
  readonly delayMs: number;
}

const SERVER = '';
const NO_FAULTS: Weather = { loss: 0, duplicate: 0, delay: 0, delayMs: 0 };
/** One frame in ARCHIVE_EVERY is a candidate for the replay archive, which holds at most ARCHIVE_FRAMES. */
const ARCHIVE_EVERY = 16;
const ARCHIVE_FRAMES = 256;

/**
 * Simulates NATS. A frame takes one hop to the server, which looks up the subscribers at that moment, and a
 * second hop to each of them.
 *
 * Frames from one sender to one receiver stay in order unless a tap or the weather reorders them. Frames in
 * flight to a pod that dies are lost silently. A frame with no subscriber is reported to its sender as
 * `undelivered`.
 */
export class VirtualBus {
  /** Returns the latency of one hop. */
  hopMs: () => number;
  /** Returns the further latency between two pods, such as that between zones. */
  distanceMs: ((from: string, to: string) => number) | undefined;
  weather: Weather = NO_FAULTS;
  /** Called for every frame that reaches a pod, before the pod sees it. */
  onDelivery: (frame: Frame) => void = () => undefined;
  /** Called with each frame that a partition drops, or that waits in a frozen server. No tap has seen those. */
  onStuck: (frame: Frame) => void = () => undefined;
  /** Whether to archive a sample of the frames for `replay`. */
  archivesFrames = false;
  private readonly time: VirtualTime;
  private readonly prng: Prng;
  /** Damage has random numbers of its own, so that a run goes on alike whether a frame vanishes or is dropped. */
  private readonly damage = new Prng(0);
  private readonly cluster: string;
  private readonly endpoints = new Map<string, Endpoint>();
  /** The subscribers of each subject. Most subjects belong to a single pod. */
  private readonly listeners = new Map<string, Endpoint[]>();
  private readonly partitions = new Set<string>();
  /** The frames queued on each clogged link. */
  private readonly clogs = new Map<string, Frame[]>();
  private taps: Tap[] = [];
  /** The arrival time of the last frame on each hop, which the next frame must not overtake. */
  private readonly lastArrival = new PairMap<string, string, number>();
  private frozen: (() => void)[] | undefined;
  /** Incremented when the server dies, to drop the frames that were in flight to it. */
  private serverBoot = 0;
  private isServerDead = false;
  private archive: Frame[] = [];
  private framesSeen = 0;

  constructor(time: VirtualTime, prng: Prng, cluster: string) {
    this.time = time;
    this.prng = prng;
    this.cluster = cluster;
    this.hopMs = () => 0.1 + prng.next() * 0.4;
  }

  connect(id: string, role: Role, name: string, process: Process): Transport {
    const subjects = listenSubjects(this.cluster, role, name);
    const previous = this.endpoints.get(id);
    const endpoint: Endpoint = { id, process, subjects, listener: undefined, subscribed: false };
    this.endpoints.set(id, endpoint);
    for (const subject of subjects) {
      const others = (this.listeners.get(subject) ?? []).filter((other) => other !== previous);
      this.listeners.set(subject, [...others, endpoint]);
    }
    return {
      payloadBytesMax: PAYLOAD_BYTES_MAX,
      listen: (listener) => {
        endpoint.listener = listener;
        if (!this.isServerDead) this.plug(id);
      },
      send: (subject, bytes, token) => {
        if (!endpoint.subscribed || process.isDead) return;
        const { serverBoot } = this;
        const route = (): void => {
          if (this.frozen !== undefined) this.reportHeld(endpoint, subject, bytes);
          this.atServer(serverBoot, () => this.route(endpoint, subject, bytes, token));
        };
        this.hop(id, SERVER, route, process.busyForMs);
      },
    };
  }

  /** Breaks a pod's connection: the server drops its subscriptions, and whatever the pod sends is lost. */
  unplug(id: string): void {
    const endpoint = this.endpoints.get(id);
    if (endpoint === undefined) return;
    endpoint.subscribed = false;
    endpoint.process.run(() => endpoint.listener?.connected(false));
  }

  plug(id: string): void {
    const endpoint = must(this.endpoints.get(id), `${id} is on the bus`);
    if (this.isServerDead) return;
    this.hop(id, SERVER, () => {
      endpoint.subscribed = !endpoint.process.isDead && !this.isServerDead;
      if (!endpoint.subscribed) return;
      this.hop(SERVER, id, () =>
        endpoint.process.run(() => endpoint.listener?.connected(endpoint.subscribed)),
      );
    });
  }

  /** Moves a pod from a server that has died to another. It is off the bus for `gapMs`, and is told only afterwards. */
  failOver(id: string, gapMs: number): void {
    const endpoint = must(this.endpoints.get(id), `${id} is on the bus`);
    endpoint.subscribed = false;
    this.time.after(gapMs, () => {
      endpoint.subscribed = !endpoint.process.isDead;
      endpoint.process.run(() => endpoint.listener?.rerouted?.());
    });
  }

  isPlugged(id: string): boolean {
    return this.endpoints.get(id)?.subscribed === true;
  }

  /** Drops all frames in this direction, without an error for the sender. */
  partitionOneWay(from: string, to: string): void {
    this.partitions.add(`${from}>${to}`);
  }

  heal(): void {
    this.partitions.clear();
  }

  healOneWay(from: string, to: string): void {
    this.partitions.delete(`${from}>${to}`);
  }

  /** Queues the frames on this link until `unclog`. */
  clog(from: string, to: string): void {
    const link = `${from}>${to}`;
    if (!this.clogs.has(link)) this.clogs.set(link, []);
  }

  unclog(from: string, to: string): void {
    const link = `${from}>${to}`;
    const queued = this.clogs.get(link) ?? [];
    this.clogs.delete(link);
    for (const frame of queued) this.forward(frame, 0);
  }

  /** Freezes the server. Frames that reach it wait until `thaw`. */
  freeze(): void {
    this.frozen ??= [];
  }

  thaw(): void {
    const held = this.frozen ?? [];
    this.frozen = undefined;
    for (const work of held) work();
  }

  /** Kills the server: every connection breaks, and the frames in it are lost. */
  killServer(): void {
    this.serverBoot++;
    this.isServerDead = true;
    if (this.frozen !== undefined) this.frozen = [];
    for (const id of this.endpoints.keys()) this.unplug(id);
  }

  /** Restarts the server. Pods reconnect one by one, within a few tenths of a second. */
  restartServer(reconnects: (id: string) => boolean): void {
    this.isServerDead = false;
    for (const [id, { process }] of this.endpoints) {
      this.time.after(100 + this.prng.next() * 300, () => {
        if (!process.isDead && reconnects(id)) this.plug(id);
      });
    }
  }

  /**
   * Delivers random archived frames again, however old, to the process that now runs in the receiving pod.
   * Returns how many.
   */
  replay(frames: number): number {
    const { archive } = this;
    for (let i = 0; i < frames && archive.length > 0; i++) {
      this.forward(must(archive[this.prng.u32() % archive.length], 'an archived frame'), 0);
    }
    return Math.min(frames, archive.length);
  }

  tap(match: Match, action: TapAction): Tap {
    const tap = new Tap(match, action, {
      forward: (frame, afterMs) => this.forward(frame, afterMs),
      stop: () => {
        this.taps = this.taps.filter((other) => other !== tap);
      },
    });
    this.taps.push(tap);
    return tap;
  }

  private atServer(serverBoot: number, work: () => void): void {
    if (serverBoot !== this.serverBoot) return;
    if (this.frozen === undefined) work();
    else this.frozen.push(work);
  }

  private reportHeld(from: Endpoint, subject: string, bytes: Uint8Array): void {
    for (const to of this.listeners.get(subject) ?? []) this.onStuck(new Frame(from.id, to.id, bytes));
  }

  private route(from: Endpoint, subject: string, bytes: Uint8Array, token: number): void {
    let hasSubscriber = false;
    for (const to of this.listeners.get(subject) ?? []) {
      if (!to.subscribed) continue;
      hasSubscriber = true;
      const frame = new Frame(from.id, to.id, bytes);
      if (this.partitions.size > 0 && this.partitions.has(`${from.id}>${to.id}`)) this.onStuck(frame);
      else if (this.taps.length === 0 || this.taps.every((tap) => tap.letsPass(frame))) this.carry(frame);
    }
    if (hasSubscriber) return;
    this.hop(SERVER, from.id, () => from.process.run(() => from.listener?.undelivered(token)));
  }

  /** Applies clogs and the weather to a frame, and forwards it. */
  private carry(frame: Frame): void {
    if (this.archivesFrames) this.addToArchive(frame);
    if (this.clogs.size > 0) {
      const queued = this.clogs.get(`${frame.from}>${frame.to}`);
      if (queued !== undefined) {
        queued.push(frame);
        return;
      }
    }
    const { loss, duplicate, delay, delayMs } = this.weather;
    const { prng } = this;
    if (loss > 0 && prng.next() < loss) {
      if (this.damage.next() < 0.5) this.deliverFlipped(frame, this.damage.u32() % (8 * frame.bytes.length));
      return;
    }
    if (duplicate > 0 && prng.next() < duplicate) this.forward(frame, prng.next() * delayMs);
    this.forward(frame, delay > 0 && prng.next() < delay ? prng.next() * delayMs : 0);
  }

  /** Delivers a frame at once, with this bit flipped. No tap or observer sees it. */
  deliverFlipped({ to, bytes }: Frame, bit: number): void {
    const endpoint = this.endpoints.get(to);
    const damaged = bytes.with(bit >> 3, (bytes[bit >> 3] as number) ^ (1 << (bit & 7)));
    endpoint?.process.run(() => {
      if (endpoint.subscribed) endpoint.listener?.frame(damaged);
    });
  }

  /**
   * Keeps a uniform sample of all frames so far (Vitter's algorithm R), so that old frames are replayed as
   * often as recent ones.
   */
  private addToArchive(frame: Frame): void {
    const isArchived = this.framesSeen % ARCHIVE_EVERY === 0;
    this.framesSeen++;
    if (!isArchived) return;
    if (this.archive.length < ARCHIVE_FRAMES) {
      this.archive.push(frame);
      return;
    }
    const at = this.prng.u32() % Math.ceil(this.framesSeen / ARCHIVE_EVERY);
    if (at < ARCHIVE_FRAMES) this.archive[at] = frame;
  }

  /**
   * Starts the second hop, to the process that runs in the receiving pod at that time. Later frames overtake
   * a delayed one.
   */
  forward(frame: Frame, delayMs: number): void {
    if (delayMs > 0) {
      this.time.after(delayMs, () => this.deliver(frame, `late ${frame.from}`));
    } else {
      this.deliver(frame, frame.from);
    }
  }

  /** Frames of one `stream` arrive in the order in which they were sent. */
  private deliver(frame: Frame, stream: string): void {
    const endpoint = this.endpoints.get(frame.to);
    if (endpoint === undefined) return;
    const arrive = () =>
      endpoint.process.run(() => {
        if (!endpoint.subscribed) return;
        this.onDelivery(frame);
        endpoint.listener?.frame(frame.bytes);
      });
    this.hop(stream, frame.to, arrive, this.distanceMs?.(frame.from, frame.to));
  }

  private hop(from: string, to: string, arrive: () => void, furtherMs = 0): void {
    const atMs = Math.max(this.time.nowMs + this.hopMs() + furtherMs, this.lastArrival.get(from, to) ?? 0);
    this.lastArrival.set(from, to, atMs);
    this.time.at(atMs, arrive);
  }
}
