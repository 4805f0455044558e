import type { ExplainedCall, ExplainedOperation, Explanation } from '@circlet/shared/api/explanation.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { ReportedNode, OperationReport, ReplicaCall } from '../../core/rpc/report.ts';
import type { Problem } from '../../service/problems.ts';
import { bucketOf } from '../parse/key-path.ts';
import type { HandlerResult } from '../problem-response.ts';
import type { HttpRequest } from '../request.ts';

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

export const EXPLAIN_HEADER = 'Circlet-Explain';

/** Adds the explanation that `explain=1` asks for. `reports` is undefined without it. */
export function withExplanation(
  request: HttpRequest,
  reports: readonly OperationReport[] | undefined,
  response: HandlerResult,
): HandlerResult {
  if (reports === undefined) return response;
  const text = JSON.stringify(explanationOf(request.traceId, reports));
  return { ...response, headers: { ...response.headers, [EXPLAIN_HEADER]: text } };
}

/** Strips the operation reports from a problem unless the client has the `admin` right on the key's bucket. */
export function filterReports({ principal }: HttpRequest, key: FullKey, problem: Problem): Problem {
  if (problem.reports === undefined) return problem;
  return principal.may('admin', bucketOf(key)) ? problem : { ...problem, reports: undefined };
}
