import type { MemoryBus } from '@circlet/shared/adapters/memory-bus.ts';
import { Reader } from '@circlet/shared/codec/bytes.ts';
import type { Transport } from '@circlet/shared/host/ports.ts';
import type { Prng } from '@circlet/shared/prng.ts';
import type { Address } from '@circlet/shared/host/machine.ts';
import { FrameBuilder, readHeader } from '@circlet/shared/protocol/frame.ts';
import { subjectOf } from '@circlet/shared/protocol/subjects.ts';
import { mutated } from './mutate.ts';

const KEPT_MAX = 2_000;

/** Hears what the pods of a cluster tell each other, and says it again with mistakes, as somebody who has their secret could. */
export class Liar {
  private readonly kept: { readonly subject: string; readonly bytes: Uint8Array }[] = [];
  private readonly cluster: string;
  private readonly mouth: Transport;
  private readonly prng: Prng;
  private readonly lies = new WeakSet<Uint8Array>();
  private heard = 0;
  private said = 0;

  constructor(bus: MemoryBus, cluster: string, pods: readonly Address[], prng: Prng) {
    this.cluster = cluster;
    this.prng = prng;
    this.mouth = bus.connect(cluster, 'coordinator', 'liar');
    for (const pod of pods)
      bus.connect(cluster, pod.role, pod.name).listen({
        frame: (bytes) => this.keep(pod, bytes),
        undelivered: () => undefined,
        connected: () => undefined,
      });
  }

  /** Undefined while nothing was heard. */
  lie(): Uint8Array | undefined {
    const pick = () => this.kept[this.prng.u32() % this.kept.length];
    const [sample, other] = [pick(), pick()];
    if (sample === undefined || other === undefined) return undefined;
    const reader = new Reader(sample.bytes);
    const header = readHeader(reader);
    const messages = sample.bytes.subarray(sample.bytes.length - reader.left);
    const number = this.said++;
    const life = Math.floor(number / LIES_PER_LIFE);
    const boot = LIE + life.toString(36).padStart(11 - LIE.length, '0');
    const builder = new FrameBuilder();
    builder.begin({ ...header, boot, toBoot: undefined, number });
    const head = number % 16 === 0 ? mutated(builder.finish(), other.bytes, this.prng) : builder.finish();
    const frame = Buffer.concat([head, mutated(messages, other.bytes, this.prng)]);
    this.lies.add(frame);
    this.mouth.send(sample.subject, frame, 0);
    return frame;
  }

  private keep(pod: Address, bytes: Uint8Array): void {
    if (this.lies.has(bytes) || (this.heard >= KEPT_MAX && this.prng.u32() % 100 > 0)) return;
    const { role } = readHeader(new Reader(bytes));
    const subject = subjectOf(this.cluster, role, pod);
    this.kept[this.heard++ % KEPT_MAX] = { subject, bytes: bytes.slice() };
  }
}

const LIE = 'lie';
const LIES_PER_LIFE = 1_000;
