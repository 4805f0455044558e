import { RECONNECT_MS } from './reconnections.ts';

/** Every node acknowledges a heartbeat at least this often, so a longer silence of all of them is a stall. */
const STALL_MS = 1_400;

/** A node that has been absent for less may only be changing its NATS server. */
export const PATIENCE_MS_MIN = RECONNECT_MS;

/** How often an operation that waits for absent owners looks whether they are back or down. */
export const OWNER_POLL_MS = 25;
/** The shortest interval between its requests to one of them. */
export const RECALL_MS = 200;

/**
 * Returns how long a node must have been absent before a request with this timeout goes on without it. The last
 * tenth of the timeout is left for doing so.
 */
export function patienceFor(timeoutMs: number): number {
  return Math.max(PATIENCE_MS_MIN, 0.9 * timeoutMs);
}

/** The part of a `NodeView` that records its absence. */
export interface Absentee {
  /** When the node was first sent something to which it has not answered as a ready node. Infinite if it has. */
  absentSinceMs: number;
}

/**
 * Tells nodes that are down from nodes that are only silent (rule 44). When nodes answer again after a
 * stall of the bus or of this process, the stall is taken off the absence of the others.
 */
export class Absences {
  private readonly nodes: ReadonlyMap<string, Absentee>;
  private answeredMs = Number.NEGATIVE_INFINITY;

  constructor(nodes: ReadonlyMap<string, Absentee>) {
    this.nodes = nodes;
  }

  onRequest(node: Absentee, nowMs: number): void {
    if (nowMs < node.absentSinceMs) node.absentSinceMs = nowMs;
  }

  /** Records a message from a node that is ready. */
  onAnswer(node: Absentee, nowMs: number): void {
    const silenceMs = nowMs - this.answeredMs;
    this.answeredMs = nowMs;
    node.absentSinceMs = Number.POSITIVE_INFINITY;
    if (silenceMs <= STALL_MS) return;
    for (const other of this.nodes.values())
      if (Number.isFinite(other.absentSinceMs))
        other.absentSinceMs = Math.min(nowMs, other.absentSinceMs + silenceMs);
  }

  /** Takes a node for down until it answers, because whoever has stopped it says so. */
  onStopped(node: Absentee): void {
    node.absentSinceMs = Number.NEGATIVE_INFINITY;
  }

  /** Whether nodes are answering. Only then is a node that has been absent for long enough down. */
  isAnyAnswering(nowMs: number): boolean {
    return nowMs - this.answeredMs <= STALL_MS;
  }
}
