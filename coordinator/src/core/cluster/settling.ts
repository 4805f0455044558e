import { majorityOf } from '@circlet/shared/ring/too-few-members.ts';

/**
 * How long to wait for the other members once a quorum is reachable. A node that has just connected is ready
 * within this time.
 */
const QUORUM_WAIT_MS = 2_000;
/**
 * The wait without a quorum. It is longer because default writes would fail, but bounded because reads can be
 * served.
 */
const MINORITY_WAIT_MS = 10_000;

/**
 * Tracks whether a coordinator has reached the storage nodes since it connected to the bus. Until then it is
 * not ready, because it would fail requests for lack of replicas that are in fact up. It stays settled until
 * it reconnects, whatever happens to the nodes.
 */
export class Settling {
  isSettled = false;
  private firstUsableMs: number | undefined;

  observe(usable: number, members: number, replicas: number, nowMs: number): void {
    if (usable === 0) return;
    this.firstUsableMs ??= nowMs;
    const waitMs = usable >= majorityOf(replicas) ? QUORUM_WAIT_MS : MINORITY_WAIT_MS;
    this.isSettled ||= usable === members || nowMs - this.firstUsableMs >= waitMs;
  }
}
