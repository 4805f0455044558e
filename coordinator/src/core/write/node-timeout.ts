import type { OperationEnv } from '../rpc/operation.ts';

const ASSUMED_LATENCY_MS = 50;

/**
 * Returns how long a write waits for a node before trying another. A shorter wait would make duplicate attempts
 * routine (rule 14). It is capped at half the timeout, or one slow recent reply would leave no time to route
 * around a node that hangs.
 */
export function nodeTimeoutMs(env: OperationEnv, node: string | undefined, timeoutMs: number): number {
  const worst =
    node === undefined ? ASSUMED_LATENCY_MS : env.node(node).writes.quantile(0.999, ASSUMED_LATENCY_MS);
  return Math.min(timeoutMs / 2, Math.max(worst, timeoutMs / 4));
}
