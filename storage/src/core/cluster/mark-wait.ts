const ROUND_MS = 100;
/** About as long as gossip takes to declare a silent member down. */
const WAIT_MS = 5_000;

/**
 * The wait of a starting node for its peers to report the marks of its disk (rule 39). Any one of them may be the
 * only one that knows of a loss, so the node waits for all that can be expected to answer. The wait is counted in
 * rounds of requests, so that a stall of this node or a lost connection does not use it up.
 */
export class MarkWait {
  /** Undefined until this node is a member. */
  private pending: Set<string> | undefined;
  private readonly reportedDown = new Set<string>();
  private roundsLeft: number;
  private nextRoundMs = Number.NEGATIVE_INFINITY;

  constructor(waitMs = WAIT_MS) {
    this.roundsLeft = waitMs / ROUND_MS;
  }

  get isOver(): boolean {
    return this.pending?.size === 0;
  }

  /** Names the other members. A boot waits only once. */
  expect(peers: readonly string[]): void {
    if (!this.isOver) this.pending = new Set(peers);
  }

  /** Stops waiting for a peer that has answered, is down, or has no process on the bus. */
  settle(peer: string, down: readonly string[] = []): void {
    if (this.pending?.delete(peer) === true) for (const name of down) this.reportedDown.add(name);
  }

  /** Returns the peers to ask now. */
  nextRound(nowMs: number): readonly string[] {
    const { pending } = this;
    if (pending === undefined || nowMs < this.nextRoundMs) return [];
    this.nextRoundMs = nowMs + ROUND_MS;
    // These get until the end of a round, because they may be cut off only from the peer that calls them down.
    for (const name of this.reportedDown) pending.delete(name);
    this.roundsLeft--;
    if (this.roundsLeft < 0) pending.clear();
    return [...pending];
  }
}
