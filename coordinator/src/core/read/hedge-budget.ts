/**
 * A token bucket for hedged reads. Each read earns a tenth of a hedge, so that hedging cannot double the load
 * on a cluster that is slow because it is overloaded (Dean and Barroso, "The Tail at Scale", 2013).
 */
export class HedgeBudget {
  private tokens = BURST;

  earn(): void {
    this.tokens = Math.min(BURST, this.tokens + SHARE);
  }

  spend(): boolean {
    if (this.tokens < 1) return false;
    this.tokens--;
    return true;
  }
}

const SHARE = 0.1;
const BURST = 16;
