import { Reader } from '@circlet/shared/codec/bytes.ts';
import { decodeFrame, type FrameHeader, readHeader } from '@circlet/shared/protocol/frame.ts';
import { type Message, type MessageKind, schemaByTag } from '@circlet/shared/protocol/message.ts';

/** A frame in flight from one pod to another, decoded on demand. */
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
    return (this.decoded ??= decodeFrame(this.bytes).messages);
  }

  /**
   * Returns whether the frame has a message of one of these kinds. Reads only the tags, because most frames
   * are heartbeats.
   */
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

/** Selects frames. Every given field must match, and `kind` and `where` must match the same message. */
export interface Match {
  readonly from?: string | readonly string[];
  readonly to?: string | readonly string[];
  readonly kind?: MessageKind | readonly MessageKind[];
  readonly where?: (message: Message, frame: Frame) => boolean;
  /** Matches only the first `times` frames. */
  readonly times?: number;
  /** Returns true while nothing can match, which saves decoding frames. */
  readonly isIdle?: () => boolean;
}

export type TapAction =
  | 'watch'
  | 'drop'
  /** Holds the frames until `release`. */
  | 'hold'
  /** Delivers each frame, and a duplicate after this delay. */
  | { readonly copyAfterMs: number }
  /** Delays each frame, so that later frames overtake it. */
  | { readonly delayMs: number };

interface TapBus {
  forward(frame: Frame, afterMs: number): void;
  stop(): void;
}

/** Intercepts matching frames on the bus, to watch, drop, hold, duplicate, delay or replay them. */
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

  /** Applies the tap's action to a frame. Returns false if the bus must not deliver the frame itself. */
  letsPass(frame: Frame): boolean {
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

  /** Lets later frames pass. Held frames stay held. */
  stop(): void {
    this.bus.stop();
  }

  /** Delivers the held frames and lets later frames pass. */
  release(): void {
    this.stop();
    const { held } = this;
    this.held = [];
    for (const frame of held) this.bus.forward(frame, 0);
  }

  /** Delivers every matched frame again, to the process that now runs in the receiving pod. */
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
