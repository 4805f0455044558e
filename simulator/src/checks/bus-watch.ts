import type { Message, MessageKind } from '@circlet/shared/protocol/message.ts';
import { isReplicaRequest } from '@circlet/shared/protocol/message.ts';
import { PairMap } from '../world/pair-map.ts';
import type { Frame } from '../world/tap.ts';
import type { Invariant } from './violation.ts';

export const REPLIES: readonly MessageKind[] = [
  'leadReply',
  'mergeReply',
  'readReply',
  'proposeReply',
  'stepReply',
  'proposeAllReply',
  'voteReply',
];

/** Checks the requests from coordinators to storage nodes, and their replies, as they cross the bus. */
export class BusWatch {
  private readonly blame: (invariant: Invariant, what: string) => void;
  /** The target boot and topology of each open request, by coordinator boot and request id. */
  private readonly requests = new PairMap<
    string | undefined,
    number,
    { readonly boot: string | undefined; readonly topology: string }
  >();
  /** The latest lead deadline, by node and write id. */
  private readonly deadlines = new PairMap<string, string, number>();

  constructor(blame: (invariant: Invariant, what: string) => void) {
    this.blame = blame;
  }

  /**
   * Returns the latest deadline, on the node's own clock, of the requests to lead this write. Undefined if
   * there was none.
   */
  leadsUntilMs(pod: string, writeId: string): number | undefined {
    return this.deadlines.get(pod, writeId);
  }

  fromCoordinator(message: Message, { to, header }: Frame): void {
    if (!isReplicaRequest(message)) return;
    this.requests.set(header.boot, message.id, { boot: header.toBoot, topology: header.topology });
    if (message.kind !== 'lead') return;
    const { writeId, deadlineMs } = message;
    this.deadlines.set(to, writeId, Math.max(deadlineMs, this.deadlines.get(to, writeId) ?? 0));
  }

  /**
   * Checks that a request is served under the topology (invariant 10) and by the boot (rule 15) that it was
   * sent for.
   */
  toCoordinator(message: Message, { from, header }: Frame): void {
    if (!REPLIES.includes(message.kind) || !('id' in message)) return;
    const request = this.requests.get(header.toBoot, message.id);
    this.requests.delete(header.toBoot, message.id);
    if (request === undefined) return;
    if (request.boot !== header.boot)
      this.blame('I11', `${from} served a request that was sent to an earlier boot`);
    if (request.topology !== header.topology)
      this.blame(
        'I10',
        `${from} served a request under another topology (epoch ${header.epoch}) than it was sent under`,
      );
  }
}
