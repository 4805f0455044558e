import { assert } from '@circlet/shared/assert.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { isAntiEntropyMessage } from './messages.ts';
import {
  type Difference,
  type Differences,
  hasArrived,
  type DifferenceKind,
  minimumBytes,
} from './differences.ts';
import type { Owner } from './owner.ts';
import type { Pair } from './pair.ts';
import { locate } from './states.ts';
import { type TrafficCounts, Traffic } from './traffic.ts';

/** The owner that sends its tree roots first. The exchange runs in the opposite direction for each. */
export type Initiator = 'ahead' | 'behind';

export interface RepairResult extends TrafficCounts {
  readonly keys: number;
  readonly differing: number;
  readonly kind: DifferenceKind;
  readonly begins: Initiator;
  /** The rounds started before the owners converged. With many differences, an exchange outlasts a round. */
  readonly rounds: number;
  readonly leastBytes: number;
  readonly aheadMs: number;
  readonly behindMs: number;
  readonly framesMs: number;
  /** From the first message to the last state stored. */
  readonly virtualMs: number;
}

export interface QuietResult {
  readonly rounds: number;
  readonly counts: TrafficCounts;
  readonly cpuMs: number;
}

const LIMIT_MS = 600_000;
const QUIET_ROUNDS = 12;

/**
 * Detects convergence: both owners have sent equal roots for every vnode, and no other anti-entropy message
 * has arrived since.
 */
class ConvergenceDetector {
  private readonly roots = new Map<string, string>();
  private readonly pair: Pair;

  constructor(pair: Pair) {
    this.pair = pair;
  }

  observe(from: string, message: MessageOf<'treeRoots'> | undefined): void {
    if (message === undefined) this.roots.clear();
    else if (message.roots.length === 256) this.roots.set(from, message.roots.map(({ hash }) => hash).join());
  }

  get hasConverged(): boolean {
    const [a, b] = this.pair.owners.map(({ name }) => this.roots.get(name));
    return a !== undefined && a === b;
  }
}

/**
 * Makes the owners diverge just before the initiating owner's next round, and measures until they have
 * converged.
 */
export function measure(
  pair: Pair,
  differences: Differences,
  scenario: {
    readonly keys: number;
    readonly differing: number;
    readonly kind: DifferenceKind;
    readonly begins: Initiator;
  },
): RepairResult {
  const { kind, differing, begins } = scenario;
  afterRoundOf(pair, begins === 'ahead' ? pair.behind : pair.ahead);
  const drawn = differences.draw(kind, differing);
  differences.write(drawn);

  const traffic = new Traffic();
  const convergence = new ConvergenceDetector(pair);
  const remaining = new Map(drawn.map((each) => [latin1(locate(each.n).key), each]));
  const cpu = startCpuTimer(pair);
  let beganMs: number | undefined;
  let equalMs: number | undefined;
  let rounds = 0;
  /** The counts at the last anti-entropy message that did not start a round. */
  let lastCounts: TrafficCounts = traffic.snapshot();
  pair.onFrame = (frame) => {
    // The frame was sent a millisecond before it arrived.
    if (beganMs === undefined) assert(frame.from === pair[begins].name, `${begins} begins`);
    beganMs ??= pair.nowMs - 1;
    traffic.count(frame);
    for (const message of frame.messages) {
      if (message.kind === 'treeRoots') {
        convergence.observe(frame.from, message);
        if (equalMs === undefined) rounds++;
      } else if (isAntiEntropyMessage(message)) {
        convergence.observe(frame.from, undefined);
        lastCounts = traffic.snapshot();
      }
    }
  };
  pair.onHandled = (messages) => {
    for (const message of messages) {
      if (message.kind === 'rowsResponse')
        for (const { key } of message.entries) removeIfRepaired(pair.behind, remaining, key);
    }
    if (remaining.size === 0) equalMs ??= pair.nowMs;
  };
  pair.runUntil(
    () => convergence.hasConverged && remaining.size === 0,
    LIMIT_MS,
    `equal: ${remaining.size} keys are left`,
  );
  for (const each of drawn) {
    for (const owner of pair.owners) assert(hasArrived(owner, each), `${owner.name} has key ${each.n}`);
  }
  return {
    ...scenario,
    ...lastCounts,
    rounds,
    leastBytes: minimumBytes(drawn),
    ...cpu(),
    virtualMs: (equalMs ?? pair.nowMs) - (beganMs ?? pair.nowMs),
  };
}

/** Measures the traffic between two owners that are already equal. */
export function measureQuiet(pair: Pair): QuietResult {
  const traffic = new Traffic();
  const cpu = startCpuTimer(pair);
  pair.onFrame = (frame) => traffic.count(frame);
  pair.onHandled = () => undefined;
  // Each owner starts a round every five seconds.
  pair.run((QUIET_ROUNDS / 2) * 5_000);
  const { aheadMs, behindMs, framesMs } = cpu();
  return { rounds: QUIET_ROUNDS, counts: traffic.snapshot(), cpuMs: aheadMs + behindMs + framesMs };
}

/** Runs until this owner has finished a round that found no differences. */
function afterRoundOf(pair: Pair, owner: Owner): void {
  let hasBegun = false;
  pair.onHandled = () => undefined;
  pair.onFrame = ({ from }) => {
    hasBegun = from === owner.name;
  };
  pair.runUntil(() => hasBegun, LIMIT_MS, `a round of ${owner.name}`);
  pair.run(200);
}

function removeIfRepaired(owner: Owner, remaining: Map<string, Difference>, key: Uint8Array): void {
  const name = latin1(key);
  const difference = remaining.get(name);
  if (difference !== undefined && hasArrived(owner, difference)) remaining.delete(name);
}

/** Returns a function that reports the CPU milliseconds used since this call. */
function startCpuTimer({
  ahead,
  behind,
}: Pair): () => Pick<RepairResult, 'aheadMs' | 'behindMs' | 'framesMs'> {
  const used = () =>
    [ahead.eventsUs, behind.eventsUs, ahead.framesUs + behind.framesUs].map((us) => us / 1000);
  const before = used();
  return () => {
    const [aheadMs = 0, behindMs = 0, framesMs = 0] = used().map((ms, i) => ms - (before[i] ?? 0));
    return { aheadMs, behindMs, framesMs };
  };
}
