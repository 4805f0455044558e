import type { Allowance } from '@circlet/shared/protocol/allowance.ts';

/** How many bytes each coordinator process has room for in the reply to a read (`protocol/allowance.ts`). */
export class Allowances {
  /** By the boot id of the coordinator; the one that was renewed longest ago is first. */
  private readonly standing = new Map<string, number>();
  /** An allowance for one read comes right before that read, so only the last is kept. */
  private last: (Allowance & { readonly boot: string }) | undefined;

  add(boot: string, { readId, bytes }: Allowance): void {
    if (readId !== undefined) {
      this.last = { boot, readId, bytes };
      return;
    }
    this.standing.delete(boot);
    this.standing.set(boot, bytes);
    for (const oldest of this.standing.keys()) {
      if (this.standing.size <= COORDINATORS_MAX) break;
      this.standing.delete(oldest);
    }
  }

  /** Undefined for a coordinator that has set no limit. */
  of(boot: string, readId: number): number | undefined {
    const { last } = this;
    return last?.readId === readId && last.boot === boot ? last.bytes : this.standing.get(boot);
  }
}

/** Running coordinators renew theirs every second, so those that are dropped belong to processes that have ended. */
const COORDINATORS_MAX = 1_024;
