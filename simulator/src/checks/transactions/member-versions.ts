import { Copies } from '@circlet/coordinator/core/transactions/copies.ts';
import type { AtomicLedger } from '../atomic/ledger.ts';
import { storedValueOf } from '../atomic/stored.ts';

let current: readonly AtomicLedger[] = [];

// oxlint-disable-next-line typescript/unbound-method -- the wrapper passes `this`
const { endMember } = Copies.prototype;
Copies.prototype.endMember = function (this: Copies, ...args): boolean {
  const isKept = endMember.apply(this, args);
  for (const ledger of current) {
    const value = this.valueAt(ledger.key);
    if (value !== undefined) ledger.onStored(storedValueOf(value));
  }
  return isKept;
};

/**
 * Tells the ledgers of the present run which versions the members of groups leave. The checker tries a write of unknown outcome
 * only as a version that it knows, and one that a later member overwrites reaches neither a disk nor the bus.
 */
export function recordMemberVersions(ledgers: readonly AtomicLedger[]): void {
  current = ledgers;
}
