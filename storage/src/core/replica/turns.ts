import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Propose, ProposalVerdict } from '@circlet/shared/protocol/coordinator-node/atomic.ts';
import type { Turn } from '@circlet/shared/protocol/coordinator-node/transaction-step.ts';

interface Waiter extends Turn {
  untilMs: number;
}

/** A blocked write goes before all transactions. It holds the key for no time, so it cannot starve them. */
const WRITE_TURN: Turn = { sinceMs: 0, forMs: 250 };
const KEYS_MAX = 1_024;

/**
 * Remembers at a lead who has found a key blocked and will try again, and keeps younger transactions from the key until
 * then (rule 54). Otherwise transactions that follow each other closely would keep a lock from being renewed. Only
 * fairness depends on it, so it is kept in memory.
 */
export class Turns {
  /** By key, and then by waiter. A coordinator counts as two: its writes, and the one transaction that it runs on the key. */
  private readonly keys = new Map<string, Map<string, Waiter>>();

  isOutOfTurn({ key, step, turn }: Propose, boot: string, nowMs: number): boolean {
    if (step?.kind !== 'prepare') return false;
    for (const [name, { sinceMs, untilMs }] of this.keys.get(latin1(key)) ?? [])
      if (name !== boot && untilMs > nowMs && sinceMs < (turn?.sinceMs ?? Infinity)) return true;
    return false;
  }

  /** Notes the verdict on a proposal from the coordinator with this boot id. */
  record(request: Propose, verdict: ProposalVerdict, boot: string, nowMs: number): void {
    if (this.keys.size === 0 && verdict !== 'blocked' && request.turn === undefined) return;
    if (verdict === 'claimed' || verdict === 'redirected' || verdict === 'read') return;
    const key = latin1(request.key);
    const waiters = this.keys.get(key) ?? new Map<string, Waiter>();
    for (const [name, waiter] of waiters) {
      // The time to come back starts when the key is free.
      if (verdict === 'settled' || verdict === 'aborted') waiter.untilMs = nowMs + waiter.forMs;
      else if (verdict === 'prepared' && waiter.untilMs <= nowMs) waiters.delete(name);
    }
    const sender = request.step === undefined ? `${boot} writes` : boot;
    const turn = turnAfter(request, verdict);
    if (turn === undefined) waiters.delete(sender);
    else waiters.set(sender, { ...turn, untilMs: nowMs + turn.forMs });
    this.keys.delete(key);
    if (waiters.size > 0) this.keys.set(key, waiters);
    if (this.keys.size > KEYS_MAX) this.keys.delete(this.keys.keys().next().value as string);
  }
}

function turnAfter({ step, turn }: Propose, verdict: ProposalVerdict): Turn | undefined {
  if (step === undefined) return verdict === 'blocked' ? WRITE_TURN : undefined;
  return step.kind !== 'prepare' || verdict === 'blocked' ? turn : undefined;
}
