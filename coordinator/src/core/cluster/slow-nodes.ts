import { AGING_MS } from './latency.ts';
import type { NodeView } from './node-view.ts';
import { LOST_AFTER_MS, type WindowKind } from './node-window.ts';
import type { Owed } from './pace.ts';

/** The shortest wait after which a reply is late, and the interval between two judgements. */
export const PATIENCE_MS_MIN = 10;
/** With less patience, the nodes of a saturated cluster take keys from each other. */
export const PATIENCE_P99S = 3;
const HUNG_MS = 300;
/** So many rows of joint commits are no queue. Beyond that, a few of them may take as long as a usual request. */
const JOINT_ROWS = { free: 8, perRequest: 2 };

/**
 * Decides which nodes are slow, by comparing each with the others (rule 14).
 *
 * Suppose that nodes nearly always commit a write within 8 ms, and C has owed a reply for 24 ms. Either C is slow, or the
 * bus or this process has stalled. So C is late only if a majority of the nodes owe nothing that is overdue, and have been
 * heard meanwhile. On a quiet cluster, that takes a heartbeat. When all nodes are slow together, as in an overload, none is late.
 *
 * The verdict is only advice. It decides which owner a request tries first, and never whether a reply counts.
 */
export class SlowNodes {
  /** Whether a node owes a reply, so that another judgement should follow. */
  isAnyOwed = false;
  private judgedMs = 0;

  /** Returns the nodes that need a heartbeat, because the verdict on another depends on whether they answer. */
  judge(members: readonly NodeView[], owed: readonly Owed[], nowMs: number): readonly NodeView[] {
    const sinceMs = nowMs - this.judgedMs;
    if (Math.floor(nowMs / AGING_MS) > Math.floor(this.judgedMs / AGING_MS))
      for (const { reads, writes, lists } of members) for (const each of [reads, writes, lists]) each.age();
    this.judgedMs = nowMs;
    const usable = members.filter((view) => view.isUsable(nowMs));
    const debts = debtsOf(usable, owed, nowMs);
    this.isAnyOwed = debts.size > 0;
    const prompt = usable.filter((view) => (debts.get(view)?.dueMs ?? Infinity) > nowMs);
    const isMajority = (views: readonly NodeView[]): boolean => 2 * views.length > usable.length;
    let unheard: readonly NodeView[] = [];
    for (const view of members) {
      const { pace } = view;
      const debt = debts.get(view);
      const wasSlow = pace.isSlow;
      pace.fade(sinceMs);
      pace.isLate = false;
      // A slow node stays so when only one other is left.
      const standsOut = wasSlow ? 2 * prompt.length >= usable.length : isMajority(prompt);
      if (debt === undefined || debt.dueMs > nowMs || !standsOut) continue;
      const afterMs = debt.dueMs - PATIENCE_MS_MIN / 2;
      // A node that is slow already needs no witnesses, or each of its copies would cost a heartbeat to all.
      if (wasSlow || isMajority(prompt.filter(({ heardMs }) => heardMs > afterMs)))
        markLate(view, debt, sinceMs, nowMs);
      else unheard = prompt.filter((other) => Math.max(other.heardMs, other.heartbeatSentMs) <= afterMs);
    }
    // Only the excess is kept, so that a node that was slow before does not hide the one that is slow now.
    const usualMs = medianOf(usable.map(({ pace }) => pace.lateMs)) ?? 0;
    for (const { pace } of members) pace.addLateness(-usualMs);
    return unheard;
  }
}

/** The missing reply of a node that is due first. */
interface Debt {
  readonly sentMs: number;
  readonly dueMs: number;
  readonly usualMs: number;
}

function debtsOf(views: readonly NodeView[], owed: readonly Owed[], nowMs: number): Map<NodeView, Debt> {
  const debts = new Map<NodeView, Debt>();
  if (owed.length === 0) return debts;
  const byName = new Map(views.map((view) => [view.name, view]));
  const usual: Partial<Record<WindowKind, number>> = {};
  for (const { node, work, sentMs, behind = 0 } of owed) {
    const view = byName.get(node);
    if (view === undefined || sentMs < view.pace.answeredMs[work]) continue;
    const usualMs = (usual[work] ??= typicalP99Ms(views, work));
    // The lead of joint commits has twice the work of the others, so under load all queues form there. If it counted as slow
    // for that, its keys would move, and the next lead would be just as late. A node that turns slow is late before it has a queue.
    const queueMs =
      behind <= JOINT_ROWS.free
        ? 0
        : Math.min(HUNG_MS, ((behind - JOINT_ROWS.free) / JOINT_ROWS.perRequest) * usualMs);
    const dueMs = sentMs + queueMs + Math.max(PATIENCE_MS_MIN, PATIENCE_P99S * usualMs);
    if (dueMs > nowMs - LOST_AFTER_MS && dueMs < (debts.get(view)?.dueMs ?? Infinity))
      debts.set(view, { sentMs, dueMs, usualMs });
  }
  return debts;
}

function markLate(
  { pace, heardMs }: NodeView,
  { sentMs, dueMs, usualMs }: Debt,
  sinceMs: number,
  nowMs: number,
): void {
  pace.isLate = true;
  pace.isHung ||= nowMs - Math.max(heardMs, dueMs) >= HUNG_MS;
  pace.addLateness(Math.min(sinceMs, Math.max(PATIENCE_MS_MIN, nowMs - dueMs)));
  if (nowMs - sentMs > pace.waits.replyMs) pace.waits = { replyMs: nowMs - sentMs, othersMs: usualMs };
}

/** A node's own latencies would not do: one that has become slow would postpone the verdict on itself. */
function typicalP99Ms(views: readonly NodeView[], work: WindowKind): number {
  const all = views.map((view) => view.latenciesOf(work).usualP99Ms);
  return medianOf(all.filter(Number.isFinite)) ?? Infinity;
}

/**
 * Takes the higher of two middle values, because in unequal zones half of the nodes may carry twice the load. With only two
 * values it takes the lower, or a slow node would be its own measure.
 */
function medianOf(all: readonly number[]): number | undefined {
  return all.toSorted((a, b) => a - b)[all.length > 2 ? all.length >> 1 : 0];
}
