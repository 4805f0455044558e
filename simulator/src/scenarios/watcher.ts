import {
  HEARTBEAT_MS,
  type ResetReason,
  type WatchBatch,
  type WatchChange,
  type WatchEvent,
  type WatchResponse,
} from '@circlet/coordinator/core/watch/contract.ts';
import { must } from '@circlet/shared/assert.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { WatchStream } from '../world/world.ts';
import type { Story } from './story.ts';

export interface WatchedRange {
  readonly key: FullKey;
  readonly isPrefix: boolean;
}

/** What a client of a stream sees: `open`, and then the events of each batch, followed by its cursor. */
export type Seen =
  { readonly kind: 'open' } | WatchEvent | ({ readonly kind: 'cursor' } & Pick<WatchBatch, 'isCurrent'>);

/** The time that a client takes to read a batch. */
const PULL_MS = 0.1;
/** A stream that is silent for this long is taken for dead. */
const SILENCE_MS = 2 * HEARTBEAT_MS;

/** A client that keeps a copy of the watched keys. If its stream ends, it resumes through the next coordinator. */
export class Watcher {
  /** The last event for each key. */
  readonly copy = new Map<string, WatchChange['result']>();
  readonly resets: ResetReason[] = [];
  changes = 0;
  cursor: string | undefined;
  /** Whether the last batch of the present stream said so. */
  isCurrent = false;
  readonly range: WatchedRange;
  private readonly story: Story;
  /** May disconnect the watcher, which then loses the rest of the batch. */
  private readonly onSeen: (seen: Seen) => void;
  private stream: WatchStream | undefined;
  private via = '';
  private isPaused = false;
  private isPulling = false;
  /** The keys that have not been sent since the last reset. */
  private unconfirmed = new Set<string>();

  constructor(story: Story, range: WatchedRange, onSeen: (seen: Seen) => void = () => undefined) {
    this.story = story;
    this.range = range;
    this.onSeen = onSeen;
  }

  get isConnected(): boolean {
    return this.stream !== undefined;
  }

  connect(via: string): this {
    this.disconnect();
    const { story, range, cursor } = this;
    this.via = via;
    this.stream = story.world.watch(via, { ...range, cursor, atMs: story.wallMs });
    this.onSeen({ kind: 'open' });
    this.resume();
    return this;
  }

  disconnect(): void {
    this.stream?.close();
    this.stream = undefined;
    this.isPulling = this.isCurrent = false;
  }

  /** Stops pulling, and leaves the stream open. A batch that was already asked for still arrives. */
  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
    this.pull();
  }

  private pull(): void {
    const { stream, story } = this;
    if (stream === undefined || this.isPaused || this.isPulling) return;
    const { time } = story.world;
    this.isPulling = true;
    let isOver = false;
    const end = (response: WatchResponse | undefined) => {
      if (isOver || this.stream !== stream) return;
      isOver = true;
      this.isPulling = false;
      if (response?.kind === 'watchBatch') this.apply(response, stream);
      else this.failOver();
    };
    stream.pull(story.wallMs, (response) => time.after(PULL_MS, () => end(response)));
    time.after(SILENCE_MS, () => end(undefined));
  }

  private failOver(): void {
    const { coordinators } = this.story.world;
    const next = coordinators[(coordinators.indexOf(this.via) + 1) % coordinators.length];
    this.connect(must(next, 'a coordinator'));
  }

  private apply({ events, cursor, isCurrent }: WatchBatch, stream: WatchStream): void {
    for (const event of events) {
      this.applyEvent(event);
      this.onSeen(event);
      if (this.stream !== stream) return;
    }
    this.cursor = cursor ?? this.cursor;
    this.isCurrent = isCurrent;
    this.onSeen({ kind: 'cursor', isCurrent });
    this.pull();
  }

  private applyEvent(event: WatchEvent): void {
    if (event.kind === 'reset') {
      this.resets.push(event.reason);
      this.cursor = undefined;
      this.unconfirmed = new Set(this.copy.keys());
    } else if (event.kind === 'change') {
      this.changes++;
      this.copy.set(latin1(event.key), event.result);
      this.unconfirmed.delete(latin1(event.key));
    } else {
      for (const key of this.unconfirmed) this.copy.delete(key);
      this.unconfirmed.clear();
    }
  }
}

export function isInRange(range: WatchedRange, key: FullKey): boolean {
  return range.isPrefix ? latin1(key).startsWith(latin1(range.key)) : latin1(key) === latin1(range.key);
}
