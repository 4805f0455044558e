import {
  type Context,
  contextOfSuperseded,
  contextWith,
  delta,
  soleWrites,
} from '@circlet/shared/causality/context.ts';
import { compareDots, type Dot } from '@circlet/shared/causality/dot.ts';
import {
  emptyState,
  findWrite,
  type KeyState,
  merge,
  type WriteId,
} from '@circlet/shared/causality/key-state.ts';
import { assemble } from '@circlet/shared/causality/parts.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { NewWrite, Reading } from '../client.ts';

/**
 * What its leads have made of a write: its dots, and the state that everybody else is to merge. That is the write as a delta,
 * or what superseded it before it was led again (rule 22).
 */
export class Minted {
  /** Once there is a dot. */
  state: KeyState | undefined;
  /** What the client sent, less what its lead says to be forgotten. */
  context: Context;
  /** No other lead can have given it a dot. */
  isSole = false;
  private readonly write: NewWrite;
  private readonly found: Reading | undefined;
  private dots: readonly Dot[];
  /** The newest epoch in which anything of it was shown: that of the context which the client gets. */
  private shownIn: number;

  constructor(write: NewWrite, sent: Context, found: Reading | undefined) {
    this.write = write;
    this.context = sent;
    this.found = found;
    this.state = found?.state;
    this.shownIn = found?.context.epoch ?? 0;
    this.dots = found === undefined ? [] : (findWrite(found.state, write.writeId)?.dots ?? []);
  }

  /** `parts`: of the lead's state, when it has superseded the write, or is to be copied whole. */
  take(parts: readonly KeyState[], reply: MessageOf<'leadReply'>): void {
    this.context = reply.context ?? this.context;
    if (reply.outcome === 'closed') {
      this.state = merge(this.state ?? emptyState, assemble(parts), NONE).state;
    } else {
      for (const state of [this.deltaWith(reply), ...(parts.length === 0 ? [] : [assemble(parts)])])
        this.state = this.state === undefined ? state : merge(this.state, state, NONE).state;
    }
    this.shownIn = Math.max(this.shownIn, reply.shownIn);
  }

  /** The write with all its dots. */
  private deltaWith(reply: MessageOf<'leadReply'>): KeyState {
    const fresh = reply.dots.filter((dot) => !this.dots.some((own) => compareDots(own, dot) === 0));
    this.dots = [...this.dots, ...fresh].toSorted(compareDots);
    const { writeId, deleted, check, body } = this.write;
    const { writtenAtMs, ttlSeconds } = reply;
    const sibling = { writeId, dots: this.dots, deleted, writtenAtMs, ttlSeconds, check, body };
    return delta(this.context, sibling);
  }

  forget(): void {
    this.state = undefined;
    this.dots = [];
  }

  /** All that are known to have no twin. */
  get singleAttempt(): readonly WriteId[] {
    const known = soleWrites(this.found?.context ?? this.context);
    return this.isSole ? [...known, this.write.writeId] : known;
  }

  /** What the client gets: what it sent and its write, never what else the lead knows (law 4). */
  get answer(): Context {
    const { context: sent, dots, isSole, write } = this;
    const context =
      dots.length === 0
        ? contextOfSuperseded(sent, write.writeId)
        : contextWith(sent, write.writeId, dots, isSole);
    return { ...context, epoch: this.shownIn };
  }
}

const NONE: ReadonlySet<string> = new Set();
