import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Message, MessageKind } from '@circlet/shared/protocol/message.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { PairMap } from '../world/pair-map.ts';
import type { Frame } from '../world/tap.ts';

/**
 * The messages that carry a key's state, and the requests for them. Most frames have none, and need no
 * decoding.
 */
export const TRANSFER_KINDS: readonly MessageKind[] = [
  'read',
  'readReply',
  'rowsRequest',
  'rowsResponse',
  'refillRequest',
  'refillResponse',
];

interface DeliveredFrame extends Pick<Frame, 'from' | 'to' | 'messages'> {
  readonly header: Pick<Frame['header'], 'boot' | 'toBoot'>;
}

/** The ring positions from `first` up to but not including `end`. */
interface RingRange {
  readonly first: number;
  readonly end: number;
}

/**
 * Records which node has sent its state of a key to which pod, as the frames arrive: in response to a read, a
 * row repair or a refill. A node that must collect the state of all other owners is checked against this
 * record, not against its own claims.
 */
export class StateTransfers {
  private readonly keyAt: ReadonlyMap<number, FullKey>;
  /**
   * The key or range of each request, by requester and request id. Reads are keyed by the coordinator's boot,
   * because the next boot reuses the ids.
   */
  private readonly reads = new PairMap<string, number, string>();
  private readonly ranges = new Map<string, RingRange>();
  /** When a node last sent a key's state to a receiver, and when it last did so as an authoritative owner. */
  private readonly sentMs = new Map<string, number>();
  private readonly authoritativeMs = new Map<string, number>();
  /** When each fallback last returned its hint, by receiver and key. */
  private readonly hintSentMs = new Map<string, Map<string, number>>();

  /** `keyAt` maps ring positions to keys. */
  constructor(keyAt: ReadonlyMap<number, FullKey>) {
    this.keyAt = keyAt;
  }

  onDelivery(frame: DeliveredFrame, nowMs: number): void {
    for (const message of frame.messages) this.onMessage(frame, message, nowMs);
  }

  hasSent(owner: string, receiver: string, key: FullKey, sinceMs: number): boolean {
    return (this.sentMs.get(transferId(owner, receiver, latin1(key))) ?? Number.NEGATIVE_INFINITY) >= sinceMs;
  }

  hasSentAuthoritative(owner: string, receiver: string, key: FullKey, sinceMs: number): boolean {
    return (
      (this.authoritativeMs.get(transferId(owner, receiver, latin1(key))) ?? Number.NEGATIVE_INFINITY) >=
      sinceMs
    );
  }

  /** Counts the fallbacks that have returned their hint for the key to the receiver since `sinceMs`. */
  holdersFor(receiver: string, key: FullKey, sinceMs: number): number {
    const byFallback = this.hintSentMs.get(transferId('', receiver, latin1(key)));
    return [...(byFallback?.values() ?? [])].filter((ms) => ms >= sinceMs).length;
  }

  private onMessage({ from, to, header }: DeliveredFrame, message: Message, nowMs: number): void {
    switch (message.kind) {
      case 'read':
        this.reads.set(header.boot, message.id, latin1(message.key));
        return;
      case 'rowsRequest': {
        const [first] = message.prefixes;
        if (message.id !== 0 && first !== undefined)
          this.ranges.set(`${from} repairs ${message.id}`, { first, end: first + 1 });
        return;
      }
      case 'refillRequest':
        this.ranges.set(`${from} refills ${message.id}`, message);
        return;
      case 'readReply': {
        const name = this.reads.get(header.toBoot ?? '', message.id);
        if (name === undefined) return;
        this.sentMs.set(transferId(from, to, name), nowMs);
        if (message.content !== 'suspect' && message.role === 'owner')
          this.authoritativeMs.set(transferId(from, to, name), nowMs);
        if (message.role === 'holder' && message.content !== 'suspect') {
          const id = transferId('', to, name);
          const byFallback = this.hintSentMs.get(id) ?? new Map<string, number>();
          this.hintSentMs.set(id, byFallback.set(from, nowMs));
        }
        return;
      }
      case 'rowsResponse':
        this.recordRange(from, to, this.ranges.get(`${to} repairs ${message.requestId}`), nowMs);
        return;
      case 'refillResponse': {
        const range = this.ranges.get(`${to} refills ${message.id}`);
        if (range !== undefined) this.recordRange(from, to, { ...range, end: message.reached }, nowMs);
        return;
      }
      default:
    }
  }

  private recordRange(from: string, to: string, range: RingRange | undefined, nowMs: number): void {
    if (range === undefined) return;
    for (const [prefix, key] of this.keyAt)
      if (prefix >= range.first && prefix < range.end)
        this.sentMs.set(transferId(from, to, latin1(key)), nowMs);
  }
}

function transferId(from: string, to: string, key: string): string {
  return `${from}>${to}/${key}`;
}
