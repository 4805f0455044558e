import type { ExplainedCall, ExplainedOperation, Explanation } from '@circlet/shared/api/explanation.ts';
import type { OperationReport, ReplicaCall, ReportedNode } from '../../core/rpc/report.ts';

/** Converts operation reports to the public JSON of `explain=1`. */
export function explanationOf(traceId: string, reports: readonly OperationReport[]): Explanation {
  const callsMax = Math.floor(CALLS_MAX / Math.max(3, reports.length));
  return { traceId, operations: reports.map((report) => operationOf(report, callsMax)) };
}

/**
 * Keeps the explanation within the 16 KiB of headers that clients accept, for up to five operations of about
 * ten nodes each.
 */
const CALLS_MAX = 48;
const FALLBACKS_SHOWN = 3;

function operationOf(report: OperationReport, callsMax: number): ExplainedOperation {
  const { does, epoch, vnode, replicas, quorum, nodes, calls, repairs } = report;
  const isRead = does === 'read';
  const contacted = new Set(calls.map(({ node }) => node));
  const fallbacks = nodes.filter(({ role }) => role === 'fallback');
  const isShown = (node: ReportedNode) =>
    node.role !== 'fallback' || contacted.has(node.node) || fallbacks.indexOf(node) < FALLBACKS_SHOWN;
  const omitted = calls.length - callsMax;
  return {
    does,
    ...(report.step && { step: report.step }),
    epoch,
    vnode,
    replicas,
    need: isRead ? quorum.r : quorum.w,
    needOwners: isRead ? quorum.pr : quorum.pw,
    sloppy: quorum.sloppy,
    nodes: nodes.filter(isShown).map(({ node, role, skipped, otherZone }) => ({
      node,
      role,
      ...definedFields({ skipped, otherZone }),
    })),
    calls: calls.slice(0, callsMax).map(callOf),
    ...(omitted > 0 ? { callsOmitted: omitted } : {}),
    repairs: [...repairs],
  };
}

function callOf({ node, asked, isHint, afterMs, tookMs, outcome, digest }: ReplicaCall): ExplainedCall {
  return {
    node,
    asked,
    ...(isHint ? { hint: true as const } : {}),
    afterMs: rounded(afterMs),
    ...definedFields({ tookMs: tookMs && rounded(tookMs), outcome, digest }),
  };
}

/** Rounds to a hundredth of a millisecond. */
const rounded = (ms: number) => Math.round(ms * 100) / 100;

type Defined<T> = { [K in keyof T]?: Exclude<T[K], undefined> };

/** Drops the undefined fields. */
function definedFields<T extends object>(fields: T): Defined<T> {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as Defined<T>;
}
