import type { Message } from '@circlet/shared/protocol/message.ts';
import { isReplicaRequest } from '@circlet/shared/protocol/message.ts';
import { PairMap } from '../world/pair-map.ts';
import type { Frame } from '../world/tap.ts';
import type { Invariant } from './violation.ts';

/** What coordinators ask of storage pods and are answered, as the bus carries it. */
export class BusWatch {
  private readonly blame: (invariant: Invariant, what: string) => void;
  /** By life of the coordinator and request id: of whom something was asked and under which topology, until it is answered. */
  private readonly asked = new PairMap<
    string | undefined,
    number,
    { readonly boot: string | undefined; readonly topology: string }
  >();
  /** By pod and write. */
  private readonly deadlines = new PairMap<string, string, number>();

  constructor(blame: (invariant: Invariant, what: string) => void) {
    this.blame = blame;
  }

  /** Until when, by its own clock, the pod was asked to lead the write; undefined when it never was. */
  leadsUntilMs(pod: string, writeId: string): number | undefined {
    return this.deadlines.get(pod, writeId);
  }

  fromCoordinator(message: Message, { to, header }: Frame): void {
    if (!isReplicaRequest(message)) return;
    this.asked.set(header.boot, message.id, { boot: header.toBoot, topology: header.topology });
    if (message.kind !== 'lead') return;
    const { writeId, deadlineMs } = message;
    this.deadlines.set(to, writeId, Math.max(deadlineMs, this.deadlines.get(to, writeId) ?? 0));
  }

  /** What is asked under one topology is not done under another (I10), nor by another life of the pod (rule 15). */
  toCoordinator(message: Message, { from, header }: Frame): void {
    if (message.kind !== 'readReply' && message.kind !== 'leadReply' && message.kind !== 'mergeReply') return;
    const asked = this.asked.get(header.toBoot, message.id);
    this.asked.delete(header.toBoot, message.id);
    if (asked === undefined) return;
    if (asked.boot !== header.boot) this.blame('I11', `${from} does what an earlier life of it was asked`);
    if (asked.topology !== header.topology)
      this.blame(
        'I10',
        `${from} does under one topology (epoch ${header.epoch}) what was asked under another`,
      );
  }
}
