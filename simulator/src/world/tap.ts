import { Reader } from '@circlet/shared/codec/bytes.ts';
import { type FrameHeader, readHeader, readMessages } from '@circlet/shared/protocol/frame.ts';
import { type Message, type MessageKind, schemaByTag } from '@circlet/shared/protocol/message.ts';

/** Bytes on their way from one pod to another. */
export class Frame {
  readonly from: string;
  readonly to: string;
  readonly bytes: Uint8Array;
  private opened: { readonly header: FrameHeader; readonly bodyAt: number } | undefined;
  private kinds: readonly MessageKind[] | undefined;
  private decoded: readonly Message[] | undefined;

  constructor(from: string, to: string, bytes: Uint8Array) {
    this.from = from;
    this.to = to;
    this.bytes = bytes;
  }

  get header(): FrameHeader {
    return this.open().header;
  }

  get messages(): readonly Message[] {
    return (this.decoded ??= readMessages(new Reader(this.bytes, this.open().bodyAt)));
  }

  /** Whether a message of these kinds is in it. Most frames are echoes, and are not decoded to learn that. */
  carries(kinds: readonly MessageKind[]): boolean {
    this.kinds ??= this.readKinds();
    return this.kinds.some((kind) => kinds.includes(kind));
  }

  private readKinds(): readonly MessageKind[] {
    const kinds: MessageKind[] = [];
    const reader = new Reader(this.bytes, this.open().bodyAt);
    while (reader.left > 0) {
      const kind = schemaByTag(reader.u8())?.kind;
      if (kind !== undefined) kinds.push(kind);
      reader.slice(reader.u32());
    }
    return kinds;
  }

  private open() {
    if (this.opened === undefined) {
      const reader = new Reader(this.bytes);
      this.opened = { header: readHeader(reader), bodyAt: reader.offset };
    }
    return this.opened;
  }
}

/** Which frames a tap is about: all of these that are given, and the last two of one and the same message. */
export interface Match {
  readonly from?: string | readonly string[];
  readonly to?: string | readonly string[];
  readonly kind?: MessageKind | readonly MessageKind[];
  readonly where?: (message: Message, frame: Frame) => boolean;
  /** Only the first so many. */
  readonly times?: number;
  /** Nothing can match now, so no frame need be decoded. */
  readonly isIdle?: () => boolean;
}

export type TapAction =
  | 'watch'
  | 'drop'
  /** Kept until `release`. */
  | 'hold'
  /** One more copy, after so long. */
  | { readonly copyAfterMs: number }
  /** Late, and so out of order. */
  | { readonly delayMs: number };

interface TapBus {
  forward(frame: Frame, afterMs: number): void;
  stop(): void;
}

/** What a story does to chosen frames between chosen pods. */
export class Tap {
  /** Every frame that matched, in order. */
  readonly frames: Frame[] = [];
  private readonly match: Match;
  private readonly action: TapAction;
  private readonly bus: TapBus;
  private held: Frame[] = [];

  constructor(match: Match, action: TapAction, bus: TapBus) {
    this.match = match;
    this.action = action;
    this.bus = bus;
  }

  get seen(): number {
    return this.frames.length;
  }

  /** False when the tap takes care of the frame itself. */
  lets(frame: Frame): boolean {
    if (this.seen === (this.match.times ?? Number.POSITIVE_INFINITY) || !matches(this.match, frame))
      return true;
    this.frames.push(frame);
    const { action } = this;
    if (action === 'watch') return true;
    if (action === 'drop') return false;
    if (action === 'hold') {
      this.held.push(frame);
      return false;
    }
    if ('copyAfterMs' in action) {
      this.bus.forward(frame, action.copyAfterMs);
      return true;
    }
    this.bus.forward(frame, action.delayMs);
    return false;
  }

  /** Later frames pass. What is held stays held. */
  stop(): void {
    this.bus.stop();
  }

  /** What was held goes on its way, and later frames pass. */
  release(): void {
    this.stop();
    const { held } = this;
    this.held = [];
    for (const frame of held) this.bus.forward(frame, 0);
  }

  /** Everything seen is delivered once more, to whoever now has the receiver's place. */
  replay(): void {
    for (const frame of this.frames) this.bus.forward(frame, 0);
  }
}

export function matches({ from, to, kind, where, isIdle }: Match, frame: Frame): boolean {
  if (isIdle?.() === true) return false;
  if (!isAmong(from, frame.from) || !isAmong(to, frame.to)) return false;
  if (kind !== undefined && !frame.carries(typeof kind === 'string' ? [kind] : kind)) return false;
  if (where === undefined) return true;
  return frame.messages.some((message) => isAmong(kind, message.kind) && where(message, frame));
}

function isAmong(wanted: string | readonly string[] | undefined, id: string): boolean {
  if (wanted === undefined) return true;
  return typeof wanted === 'string' ? wanted === id : wanted.includes(id);
}
