import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Message, MessageKind } from '@circlet/shared/protocol/message.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { PairMap } from '../world/pair-map.ts';
import type { Frame } from '../world/tap.ts';

/** What tells something, and the questions to it. Most frames have none of these, and need not be decoded. */
export const TELLING: readonly MessageKind[] = [
  'read',
  'readReply',
  'rowsRequest',
  'rowsResponse',
  'refillRequest',
  'refillResponse',
];

interface Delivered extends Pick<Frame, 'from' | 'to' | 'messages'> {
  readonly header: Pick<Frame['header'], 'boot' | 'toBoot'>;
}

/** Places in the ring: from `first`, to before `end`. */
interface Stretch {
  readonly first: number;
  readonly end: number;
}

/**
 * Who has told whom what it has of a key, as frames arrive: in answer to a read, to a question about a damaged row, or to one of a
 * refill. Whoever may go by what the others have only when all of them have told it is judged by this, and not by what it says.
 */
export class Tellings {
  private readonly keyAt: ReadonlyMap<number, FullKey>;
  /**
   * What was asked about, by who asked and the number of the question: keys as they are named, or a stretch. Who reads is one life of a
   * coordinator: the next has the same numbers.
   */
  private readonly reads = new PairMap<string, number, string>();
  private readonly asked = new Map<string, Stretch>();
  /** When one last told another of a key, and when it vouched for what it told, as an owner. */
  private readonly toldMs = new Map<string, number>();
  private readonly vouchedMs = new Map<string, number>();
  /** When a fallback last showed a listener the hint that it holds for a key: by listener and key, and by fallback. */
  private readonly shownMs = new Map<string, Map<string, number>>();

  /** Keys by their place in the ring. */
  constructor(keyAt: ReadonlyMap<number, FullKey>) {
    this.keyAt = keyAt;
  }

  delivered(frame: Delivered, nowMs: number): void {
    for (const message of frame.messages) this.take(frame, message, nowMs);
  }

  hasTold(owner: string, listener: string, key: FullKey, sinceMs: number): boolean {
    return (this.toldMs.get(telling(owner, listener, latin1(key))) ?? Number.NEGATIVE_INFINITY) >= sinceMs;
  }

  hasVouched(owner: string, listener: string, key: FullKey, sinceMs: number): boolean {
    return (this.vouchedMs.get(telling(owner, listener, latin1(key))) ?? Number.NEGATIVE_INFINITY) >= sinceMs;
  }

  /** Fallbacks that have shown it what they hold of the key since. */
  holdersFor(listener: string, key: FullKey, sinceMs: number): number {
    const shown = this.shownMs.get(telling('', listener, latin1(key)));
    return [...(shown?.values() ?? [])].filter((ms) => ms >= sinceMs).length;
  }

  private take({ from, to, header }: Delivered, message: Message, nowMs: number): void {
    switch (message.kind) {
      case 'read':
        this.reads.set(header.boot, message.id, latin1(message.key));
        return;
      case 'rowsRequest': {
        const [first] = message.prefixes;
        if (message.id !== 0 && first !== undefined)
          this.asked.set(`${from} repairs ${message.id}`, { first, end: first + 1 });
        return;
      }
      case 'refillRequest':
        this.asked.set(`${from} refills ${message.id}`, message);
        return;
      case 'readReply': {
        const name = this.reads.get(header.toBoot ?? '', message.id);
        if (name === undefined) return;
        this.toldMs.set(telling(from, to, name), nowMs);
        if (message.content !== 'suspect' && message.role === 'owner')
          this.vouchedMs.set(telling(from, to, name), nowMs);
        if (message.role === 'holder' && message.content !== 'suspect') {
          const place = telling('', to, name);
          const shown = this.shownMs.get(place) ?? new Map<string, number>();
          this.shownMs.set(place, shown.set(from, nowMs));
        }
        return;
      }
      case 'rowsResponse':
        this.told(from, to, this.asked.get(`${to} repairs ${message.answers}`), nowMs);
        return;
      case 'refillResponse': {
        const stretch = this.asked.get(`${to} refills ${message.id}`);
        if (stretch !== undefined) this.told(from, to, { ...stretch, end: message.reached }, nowMs);
        return;
      }
      default:
    }
  }

  private told(from: string, to: string, stretch: Stretch | undefined, nowMs: number): void {
    if (stretch === undefined) return;
    for (const [prefix, key] of this.keyAt)
      if (prefix >= stretch.first && prefix < stretch.end)
        this.toldMs.set(telling(from, to, latin1(key)), nowMs);
  }
}

function telling(from: string, to: string, key: string): string {
  return `${from}>${to}/${key}`;
}
