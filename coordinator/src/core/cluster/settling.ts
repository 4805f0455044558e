import { majorityOf } from '@circlet/shared/ring/too-few-members.ts';

/** With a quorum of the members in reach, the others get this long: a pod that has just connected is ready within it. */
const QUORUM_WAIT_MS = 2_000;
/** Without one, default writes would fail, so the wait is longer. It ends all the same, as reads can be served. */
const MINORITY_WAIT_MS = 10_000;

/**
 * Whether a coordinator that has just connected to the bus has met the storage pods. Until then it is not ready: it would refuse
 * requests for want of replicas that are there. Once settled it stays so, whatever becomes of the pods, until it connects anew.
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
