import { assert } from '@circlet/shared/assert.ts';
import type { Outcome } from '../client.ts';

/** One `propose` that has no reply yet. */
export interface Proposal {
  readonly requestId: number;
  readonly node: string;
  readonly sentMs: number;
  /** `late`: it timed out, but its reply is still used. `abandoned`: the reply to another one was used. */
  status: 'open' | 'late' | 'abandoned';
}

/** Tracks what the attempts of one operation on an atomic key have done, or may still do (rule 29). */
export class Proposals {
  /** A lead has, or may have, applied the operation. */
  private mayBeApplied = false;
  /** A proposal may have been applied after the verdict that the operation goes by. */
  private wasAppliedLate = false;
  private unanswered: Proposal[] = [];

  get open(): Proposal | undefined {
    return this.unanswered.find(({ status }) => status === 'open');
  }

  get isAnyLate(): boolean {
    return this.unanswered.some(({ status }) => status === 'late');
  }

  /** The effect of the operation if it fails now. */
  get outcome(): Outcome {
    assert(this.mayBeApplied || !this.wasAppliedLate, 'a proposal that was applied late counts as applied');
    return this.mayBeApplied || this.unanswered.length > 0 ? 'unknown' : 'none';
  }

  /**
   * Whether a refusal that a majority has voted for is the last word. An attempt that was answered before the
   * refused one was sent has a ballot no higher, so it is either in the value that was refused or lost for
   * good. An unanswered one can still arrive when its condition holds.
   */
  get isRefusalFinal(): boolean {
    return this.unanswered.length === 0 && !this.wasAppliedLate;
  }

  /** Whether no proposal but the one unanswered can have applied the operation. */
  get isFirstToApply(): boolean {
    return !this.mayBeApplied && this.unanswered.length === 1;
  }

  add(requestId: number, node: string, sentMs: number): void {
    this.unanswered.push({ requestId, node, sentMs, status: 'open' });
  }

  /** Records a reply or a refusal. Returns the proposal, unless it is unknown or abandoned. */
  settle(requestId: number, mayBeApplied: boolean): Proposal | undefined {
    const i = this.unanswered.findIndex((each) => each.requestId === requestId);
    if (i < 0) return undefined;
    const [proposal] = this.unanswered.splice(i, 1);
    this.mayBeApplied ||= mayBeApplied;
    if (proposal?.status !== 'abandoned') return proposal;
    // B has refused the operation. While the votes on that are cast, the slow lead A reports that it has applied it. A's
    // ballot may be the higher one, so the refusal may not be the last word.
    this.wasAppliedLate ||= mayBeApplied;
    return undefined;
  }

  /** Records that a boot that has ended may have executed the request. */
  markPossiblyDone(requestId: number): void {
    const proposal = this.unanswered.find((each) => each.requestId === requestId);
    if (proposal === undefined) return;
    this.mayBeApplied = true;
    // It overlapped with another proposal, so it may have run after that one's verdict, under a higher ballot.
    this.wasAppliedLate ||= proposal.status === 'abandoned' || this.unanswered.length > 1;
  }

  abandonAll(): void {
    for (const proposal of this.unanswered) proposal.status = 'abandoned';
  }

  /** Proposals of earlier epochs have lower ballots than any to come, so they cannot undo a later refusal. */
  endEpoch(): void {
    // A lead may have applied one whose reply is now ignored. The next lead could continue from that value.
    this.mayBeApplied ||= this.unanswered.length > 0;
    this.wasAppliedLate = false;
    this.unanswered = [];
  }
}
