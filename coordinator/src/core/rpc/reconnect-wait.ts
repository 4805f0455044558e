import type { PreferenceList } from '@circlet/shared/ring/preference-list.ts';
import type { Operation, OperationEnv } from './operation.ts';

const POLL_MS = 20;

/**
 * Lets an operation that would fail for lack of replicas wait for those that are changing their NATS server, and then
 * start over. An operation that can do without a node never waits for it.
 */
export class ReconnectWait {
  /** When the operation must look again. Infinite unless it is waiting. */
  untilMs = Number.POSITIVE_INFINITY;
  private nodes = NO_NODES;
  private planned = 0;

  /** Call when the operation chooses its replicas. Earlier returns are then no news. */
  reset(env: OperationEnv): void {
    this.planned = env.reconnections.count;
    this.untilMs = Number.POSITIVE_INFINITY;
  }

  /** Call before failing. Returns true, and wakes the operation soon, if one of the nodes is expected or is back. */
  begin(env: OperationEnv, operation: Operation, nodes: readonly string[], deadlineMs: number): boolean {
    const { nowMs, reconnections } = env;
    // Stop short of the deadline, so that the client gets the real failure instead of a timeout.
    const isWorthwhile =
      nowMs + 2 * POLL_MS < deadlineMs &&
      nodes.some((name) => reconnections.isExpected(name, nowMs) || this.hasReturned(env, name));
    this.nodes = nodes;
    this.untilMs = isWorthwhile ? nowMs + POLL_MS : Number.POSITIVE_INFINITY;
    if (isWorthwhile) env.wake(operation, this.untilMs);
    return isWorthwhile;
  }

  get isWaiting(): boolean {
    return this.untilMs !== Number.POSITIVE_INFINITY;
  }

  /** Call on the operation's timer. Ends the wait, and returns true if the operation should start over. */
  end(env: OperationEnv): boolean {
    if (!this.isWaiting) return false;
    this.untilMs = Number.POSITIVE_INFINITY;
    return this.nodes.some((name) => this.hasReturned(env, name));
  }

  hasReturned(env: OperationEnv, name: string): boolean {
    return env.reconnections.hasReturned(name, this.planned);
  }
}

export function replicasOf({ owners, transitionReplicas }: PreferenceList): readonly string[] {
  return [...owners, ...transitionReplicas.filter((name) => name !== undefined)];
}

const NO_NODES: readonly string[] = [];
