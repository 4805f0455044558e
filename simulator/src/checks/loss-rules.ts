import type { KeyLedger, WriteRecord } from './key-ledger.ts';

/** What one injected fault on one pod's disk has done to one write. */
export interface Loss {
  readonly copiesBefore: number;
  readonly copiesAfter: number;
  /** `copiesAfter` without the moving slots whose transition replica lacks the write, and has recently lost data. */
  readonly copiesWithoutDamagedSlots: number;
  /** `copiesAfter` without the slots that are filling, and whose new owner lacks the write. */
  readonly copiesWithoutUnfilledSlots: number;
  readonly isOnOwner: boolean;
  /** The pod had the write, and now serves reads without it, because it has not noticed its rollback. */
  readonly isForgotten: boolean;
  /** How many owners the key has, and how many return the write. Both are 0 during a move, after which others are read. */
  readonly owners: number;
  readonly ownersReturning: number;
}

/**
 * Lowers what the checks require of a write by the rules below, which are all that a disk fault excuses. A fault that
 * has taken neither a copy nor an owner from the write excuses nothing.
 */
export function excuse(ledger: KeyLedger, write: WriteRecord, loss: Loss): void {
  excuseForgottenUnderOtherN(write, loss);
  const copiesLost = copiesLostWithDamagedSlots(loss);
  const isOwnerLost = isForgottenByOwner(loss) || isLeftOnlyInHint(write, loss);
  if (copiesLost === 0 && !isOwnerLost) return;

  excuseAcknowledgementInFlight(write, copiesLost, isOwnerLost);
  if (write.outcome !== 'ok') return excuseUnacknowledged(write, loss);
  const copies = Math.min(
    copiesAfterDestruction(write, copiesLost, loss),
    copiesAfterUnfilledSlots(write, copiesLost, loss),
  );
  const hasSpareOwner = loss.ownersReturning >= write.okOwners;
  const owners = isOwnerLost && !hasSpareOwner ? write.okOwners - 1 : write.okOwners;
  ledger.weaken(write, { copies, owners, lost: copies === 0 });
}

/**
 * **Destroyed copy.** A write needs no more copies than the fault has left. Spare and repaired copies replace a destroyed
 * one, up to the number that was promised.
 */
function copiesAfterDestruction(
  { promised }: WriteRecord,
  copiesLost: number,
  { copiesBefore }: Loss,
): number {
  return Math.min(promised, copiesBefore - copiesLost);
}

/**
 * **Damaged slot.** A moving slot has no copy if its transition replica lacks the write after a recent fault. The other
 * nodes may rely on what that node reported before the fault, and read from it as it is.
 */
function copiesLostWithDamagedSlots({ copiesBefore, copiesWithoutDamagedSlots }: Loss): number {
  return copiesBefore - copiesWithoutDamagedSlots;
}

/**
 * **Unfilled slot.** A spare copy on the old owner of a filling slot replaces no destroyed one, unless it is the last. Its
 * acknowledgement alone does not count (invariant 10), and the new owner may have been filled before the write arrived.
 */
function copiesAfterUnfilledSlots({ copies }: WriteRecord, copiesLost: number, loss: Loss): number {
  const withoutSpares = copies - copiesLost;
  const lastCopy = 1;
  return Math.max(withoutSpares, loss.copiesWithoutUnfilledSlots, lastCopy);
}

/**
 * **Forgetful owner.** An owner that has not noticed its rollback replies from its row, whatever hints wait for it, so a
 * strict read may miss the write. One that knows of its loss counts towards no quorum, and needs no excuse.
 */
function isForgottenByOwner({ isForgotten, isOnOwner }: Loss): boolean {
  return isForgotten && isOnOwner;
}

/** **Only a hint left.** With N=1, no other owner refills the row, and no strict read sees a hint. */
function isLeftOnlyInHint({ okOwners }: WriteRecord, { isOnOwner, owners, ownersReturning }: Loss): boolean {
  return owners === 1 && isOnOwner && okOwners > 0 && ownersReturning === 0;
}

/** **Forgetful owner under the other N.** While N changes, the pod may be an owner under the N that reads do not use yet. */
function excuseForgottenUnderOtherN(write: WriteRecord, { isForgotten }: Loss): void {
  const { otherSide } = write;
  if (isForgotten && otherSide.owners > 0) write.otherSide = { ...otherSide, owners: otherSide.owners - 1 };
}

/** **Acknowledgement in flight.** The coordinator may have counted what was lost, so the present attempt promises less. */
function excuseAcknowledgementInFlight(write: WriteRecord, copiesLost: number, isOwnerLost: boolean): void {
  write.lostSince.copies += copiesLost;
  if (isOwnerLost) write.lostSince.owners++;
}

/** **Unacknowledged write.** A session may have read it, and need not see it again once its last copy is destroyed. */
function excuseUnacknowledged(write: WriteRecord, { copiesBefore, copiesAfter }: Loss): void {
  if (copiesBefore > 0 && copiesAfter === 0) write.isLost = true;
}
