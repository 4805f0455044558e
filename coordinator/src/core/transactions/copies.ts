import { must } from '@circlet/shared/assert.ts';
import { encodeReceipt, WRITER_BYTES } from '@circlet/shared/atomic/receipts.ts';
import type { RegisterValue } from '@circlet/shared/atomic/register.ts';
import type { Revision } from '@circlet/shared/atomic/revision.ts';
import { emptyState } from '@circlet/shared/causality/key-state.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { NO_STATE } from '@circlet/shared/protocol/coordinator-node/replica.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Update } from '@circlet/shared/transaction/intent.ts';
import { dropped, resolved } from '@circlet/shared/transaction/resolve.ts';
import { runStep } from '@circlet/shared/transaction/steps.ts';
import { bytesOfUpdate, updateOf } from '@circlet/shared/transaction/update.ts';
import type { Voted } from '../atomic/results.ts';
import type { Command } from '../rpc/operation.ts';

/** A key that a group holds. */
interface Copy {
  readonly mark: string;
  readonly leastRevision: Revision;
  /** How long the key's lead keeps receipts. */
  readonly receiptMs: number;
  readonly before: RegisterValue;
  /** What the members so far have left. It has no intent. */
  value: RegisterValue;
  update: Update | undefined;
}

/** The writer of members without an Idempotency-Key. Nobody can repeat them, so their receipts are not kept. */
const ANONYMOUS = '\0'.repeat(WRITER_BYTES);

/**
 * Keeps an in-memory copy of each key that a group holds, so that the group's transactions, its members, run
 * one after the other without a round trip (rule 59).
 *
 * Suppose that three transactions each add 1 to a counter that stands at 10. The group holds the counter with
 * one intent, and {@link add} copies its value. The first member then makes an ordinary attempt, but sends
 * its steps to {@link run} instead of the counter's lead. That calls `runStep` as the lead would, and keeps
 * the result as a draft. {@link endMember} accepts the draft, so the second member finds 11, and the third
 * 12. If a member cannot finish here, {@link undoMember} drops its drafts, and the next one finds the copies
 * unchanged.
 *
 * Nothing of this is stored yet. At the end, {@link updates} has one change, from 10 to 13, which the group
 * commits for all three members. Only then do their clients get a response.
 */
export class Copies {
  /** An upper bound on the size of `updates`. */
  bytes = 0;
  private isAnonymous = false;
  private readonly id: string;
  /** By key, as a binary string. */
  private readonly copies = new Map<string, Copy>();
  /** The values after the steps of the present member. */
  private readonly drafts = new Map<Copy, RegisterValue>();
  private steps = 0;

  /** `id` is the mark on the group's primary. */
  constructor(id: string) {
    this.id = id;
  }

  add(key: FullKey, { value, reply }: Voted): void {
    const { mark, write } = must(value.intent, 'a held key has an intent');
    const leastRevision = must(write, 'a hold has a revision').revision;
    const before = dropped(value);
    this.copies.set(latin1(key), {
      mark,
      leastRevision,
      receiptMs: reply.detail,
      before,
      value: before,
      update: undefined,
    });
  }

  has(key: FullKey): boolean {
    return this.copies.has(latin1(key));
  }

  /** Returns what the members so far have left, or undefined if the group does not hold the key. */
  valueAt(key: FullKey): RegisterValue | undefined {
    return this.copies.get(latin1(key))?.value;
  }

  run(command: Command, atMs: number): Voted {
    const copy = must(this.copies.get(latin1(command.key)), "a group holds its members' keys");
    const request = {
      ...command,
      atMs,
      id: 0,
      deadlineMs: 0,
      promised: undefined,
      rival: undefined,
      unavailable: [],
    };
    const {
      verdict,
      value,
      receipt,
      detail = 0,
    } = runStep(this.drafts.get(copy) ?? copy.value, request, {
      leastRevision: copy.leastRevision,
      receiptMs: copy.receiptMs,
      tag: this.nextMark(),
      writer: command.writer ?? ANONYMOUS,
      attempt: '',
      isOutOfTurn: false,
    });
    this.drafts.set(copy, value);
    this.isAnonymous = command.writer === undefined;
    const encoded = receipt === undefined ? NO_STATE : encodeReceipt(receipt);
    const reply = { id: 0, verdict, bid: undefined, detail, state: NO_STATE, receipt: encoded };
    return { value, reply, state: emptyState, isReplay: false };
  }

  /** Settles the present member's intents. Returns false, and undoes the member, if it would add more than `roomBytes`. */
  endMember(primary: FullKey, roomBytes: number): boolean {
    const decided = this.drafts.get(must(this.copies.get(latin1(primary)), 'a member has a primary'));
    const changes = Array.from(this.drafts, ([copy, draft]) => {
      const settled = resolved(draft, decided);
      const value = this.isAnonymous ? { ...settled, receipts: copy.value.receipts } : settled;
      return { copy, value, update: updateOf(copy.mark, copy.before, value) };
    });
    this.drafts.clear();
    const bytes = changes.reduce(
      (sum, { copy, update }) => sum + bytesOfUpdate(update) - bytesOfUpdate(copy.update),
      0,
    );
    if (bytes > roomBytes) return false;
    this.bytes += bytes;
    for (const { copy, ...change } of changes) Object.assign(copy, change);
    return true;
  }

  undoMember(): void {
    this.drafts.clear();
  }

  get updates(): readonly Update[] {
    return [...this.copies.values()].flatMap(({ update }) => update ?? []);
  }

  /** Marks are hashes, so these are no likelier to be in use than any other. A member's first becomes its ETag. */
  private nextMark(): string {
    const { id } = this;
    const step = ++this.steps;
    const head = [0, 1, 2].map((i) => id.charCodeAt(i) ^ ((step >> (8 * i)) & 0xff));
    return String.fromCharCode(...head) + id.slice(head.length);
  }
}
