import type { ExplainedCall, ExplainedOperation, Explanation } from '@circlet/api/explanation.ts';
import type { OperationReport, ReplicaCall, Candidate } from '../../core/rpc/report.ts';

export const EXPLAIN_HEADER = 'Circlet-Explain';

export function explanationOf(traceId: string, reports: readonly OperationReport[]): Explanation {
  const callsMax = Math.floor(CALLS_MAX / Math.max(3, reports.length));
  return { traceId, operations: reports.map((account) => operationOf(account, callsMax)) };
}

/** All of them fit a header of the 16 KiB that clients take at most: a request has up to five operations, and each some ten nodes. */
const CALLS_MAX = 48;
const FALLBACKS_SHOWN = 3;

function operationOf(account: OperationReport, callsMax: number): ExplainedOperation {
  const { does, epoch, vnode, replicas, quorum, nodes, calls, repairs } = account;
  const isRead = does === 'read';
  const asked = new Set(calls.map(({ node }) => node));
  const fallbacks = nodes.filter(({ role }) => role === 'fallback');
  const isShown = (node: Candidate) =>
    node.role !== 'fallback' || asked.has(node.node) || fallbacks.indexOf(node) < FALLBACKS_SHOWN;
  const omitted = calls.length - callsMax;
  return {
    does,
    epoch,
    vnode,
    replicas,
    need: isRead ? quorum.r : quorum.w,
    needOwners: isRead ? quorum.pr : quorum.pw,
    sloppy: quorum.sloppy,
    nodes: nodes.filter(isShown).map(({ node, role, skipped }) => ({ node, role, ...given({ skipped }) })),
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
    ...given({ tookMs: tookMs && rounded(tookMs), outcome, digest }),
  };
}

/** To a hundredth of a millisecond. */
const rounded = (ms: number) => Math.round(ms * 100) / 100;

type Given<T> = { [K in keyof T]?: Exclude<T[K], undefined> };

/** Without what is undefined. */
function given<T extends object>(fields: T): Given<T> {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as Given<T>;
}
