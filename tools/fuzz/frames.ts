import type { MemoryBus } from '@circlet/shared/io/memory-bus.ts';
import { Reader } from '@circlet/shared/codec/bytes.ts';
import type { Transport } from '@circlet/shared/host/ports.ts';
import type { Prng } from '@circlet/shared/prng.ts';
import type { Address } from '@circlet/shared/host/machine.ts';
import { FrameBuilder, readHeader } from '@circlet/shared/protocol/frame.ts';
import { subjectOf } from '@circlet/shared/protocol/subjects.ts';
import { contentOf, withChecksum } from '../../shared/testing/frames.ts';
import { mutate } from './mutate.ts';

const SAMPLES_MAX = 2_000;

/**
 * Records the frames that a cluster's pods exchange and resends them mutated, as a sender with the cluster's
 * secret could.
 */
export class FrameFuzzer {
  private readonly samples: { readonly subject: string; readonly bytes: Uint8Array }[] = [];
  private readonly cluster: string;
  private readonly transport: Transport;
  private readonly prng: Prng;
  private readonly sentFrames = new WeakSet<Uint8Array>();
  private recordedCount = 0;
  private sentCount = 0;

  constructor(bus: MemoryBus, cluster: string, pods: readonly Address[], prng: Prng) {
    this.cluster = cluster;
    this.prng = prng;
    this.transport = bus.connect(cluster, 'coordinator', 'fuzzer');
    for (const pod of pods)
      bus.connect(cluster, pod.role, pod.name).listen({
        frame: (bytes) => this.record(pod, bytes),
        undelivered: () => undefined,
        connected: () => undefined,
      });
  }

  /** Sends one mutated frame and returns it. Returns undefined if no frame has been recorded yet. */
  sendMutated(): Uint8Array | undefined {
    const pick = () => this.samples[this.prng.u32() % this.samples.length];
    const [sample, other] = [pick(), pick()];
    if (sample === undefined || other === undefined) return undefined;
    const reader = new Reader(sample.bytes);
    const header = readHeader(reader);
    const messages = contentOf(sample.bytes).subarray(reader.offset);
    const number = this.sentCount++;
    const bootNumber = Math.floor(number / FRAMES_PER_BOOT);
    const boot = BOOT_PREFIX + bootNumber.toString(36).padStart(11 - BOOT_PREFIX.length, '0');
    const builder = new FrameBuilder();
    builder.begin({ ...header, boot, toBoot: undefined, number });
    const sound = contentOf(builder.finish());
    const head = number % 16 === 0 ? mutate(sound, other.bytes, this.prng) : sound;
    // With a wrong checksum, no frame would reach a handler.
    const frame = withChecksum(head, mutate(messages, other.bytes, this.prng));
    this.sentFrames.add(frame);
    this.transport.send(sample.subject, frame, 0);
    return frame;
  }

  private record(pod: Address, bytes: Uint8Array): void {
    if (this.sentFrames.has(bytes) || (this.recordedCount >= SAMPLES_MAX && this.prng.u32() % 100 > 0))
      return;
    const { role } = readHeader(new Reader(bytes));
    const subject = subjectOf(this.cluster, role, pod);
    this.samples[this.recordedCount++ % SAMPLES_MAX] = { subject, bytes: bytes.slice() };
  }
}

const BOOT_PREFIX = 'fuz';
const FRAMES_PER_BOOT = 1_000;
