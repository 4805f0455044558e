import type { MessageKind } from '@circlet/shared/protocol/message.ts';
import { PairMap } from '../world/pair-map.ts';
import type { Frame } from '../world/tap.ts';

export const WRITE_REQUESTS: readonly MessageKind[] = [
  'lead',
  'merge',
  'propose',
  'proposeTtl',
  'proposeStep',
  'vote',
];
const ENDINGS: readonly MessageKind[] = [
  'leadReply',
  'mergeReply',
  'proposeReply',
  'stepReply',
  'voteReply',
  'refused',
];
/** A coordinator has forgotten a request by then. */
const REMEMBERED_MS = 62_000;

/** Counts, from the frames on the bus, the writes for which a coordinator is waiting at each node. */
export class QueuedWrites {
  /** When each unanswered request was sent, by coordinator, node and id. */
  private readonly links = new PairMap<string, string, Map<number, number>>();

  onRequest(id: number, { from, to }: Frame, nowMs: number): void {
    const sent = this.links.get(from, to) ?? new Map<number, number>();
    this.links.set(from, to, sent.set(id, nowMs));
  }

  onDelivery(frame: Frame): void {
    const sent = this.links.get(frame.to, frame.from);
    if (sent === undefined || sent.size === 0 || !frame.carries(ENDINGS)) return;
    for (const message of frame.messages)
      if (ENDINGS.includes(message.kind) && 'id' in message) sent.delete(message.id);
  }

  count(coordinator: string, node: string, nowMs: number): number {
    const times = this.links.get(coordinator, node)?.values() ?? [];
    return [...times].filter((sentMs) => nowMs - sentMs < REMEMBERED_MS).length;
  }
}
