import type { MessageKind } from '@circlet/shared/protocol/message.ts';
import { PairMap } from '../world/pair-map.ts';
import type { Frame } from '../world/tap.ts';

export const QUEUED_KINDS: readonly MessageKind[] = [
  'read',
  'lead',
  'merge',
  'propose',
  'proposeTtl',
  'proposeStep',
  'vote',
];
const ENDINGS: readonly MessageKind[] = [
  'readReply',
  'leadReply',
  'mergeReply',
  'proposeReply',
  'stepReply',
  'voteReply',
  'refused',
];
type Work = 'read' | 'write';

interface Sent {
  readonly work: Work;
  readonly sentMs: number;
}

/** A coordinator has forgotten a write by then, and the reads of a snapshot, which alone come in large numbers. */
const REMEMBERED_MS = { write: 62_000, read: 5_000 };

/** Counts, from the frames on the bus, the reads and writes for which a coordinator is waiting at each node. */
export class QueuedRequests {
  /** When each unanswered request was sent, by coordinator, node and id. */
  private readonly links = new PairMap<string, string, Map<number, Sent>>();

  onRequest(id: number, work: Work, { from, to }: Frame, nowMs: number): void {
    const sent = this.links.get(from, to) ?? new Map<number, Sent>();
    this.links.set(from, to, sent.set(id, { work, sentMs: nowMs }));
  }

  onDelivery(frame: Frame): void {
    const sent = this.links.get(frame.to, frame.from);
    if (sent === undefined || sent.size === 0 || !frame.carries(ENDINGS)) return;
    for (const message of frame.messages)
      if (ENDINGS.includes(message.kind) && 'id' in message) sent.delete(message.id);
  }

  count(coordinator: string, node: string, work: Work, nowMs: number): number {
    const sent = this.links.get(coordinator, node)?.values() ?? [];
    return [...sent].filter((each) => each.work === work && nowMs - each.sentMs < REMEMBERED_MS[work]).length;
  }
}
