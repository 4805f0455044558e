import type { Allowance } from '@circlet/shared/protocol/coordinator-node/allowance.ts';

/** How many bytes each coordinator process has room for in the reply to a read (`protocol/coordinator-node/allowance.ts`). */
export class Allowances {
  /** The default allowance of each coordinator, by boot id, least recently renewed first. */
  private readonly defaults = new Map<string, number>();
  /** An allowance for a single read arrives right before that read, so only the last one is kept. */
  private last: (Allowance & { readonly boot: string }) | undefined;

  add(boot: string, { readId, bytes }: Allowance): void {
    if (readId !== undefined) {
      this.last = { boot, readId, bytes };
      return;
    }
    this.defaults.delete(boot);
    this.defaults.set(boot, bytes);
    for (const oldest of this.defaults.keys()) {
      if (this.defaults.size <= COORDINATORS_MAX) break;
      this.defaults.delete(oldest);
    }
  }

  /** Returns the allowance for a read; undefined if the coordinator has set no limit. */
  bytesFor(boot: string, readId: number): number | undefined {
    const { last } = this;
    return last?.readId === readId && last.boot === boot ? last.bytes : this.defaults.get(boot);
  }
}

/** Running coordinators renew theirs every second, so those that are dropped belong to processes that have ended. */
const COORDINATORS_MAX = 1_024;
