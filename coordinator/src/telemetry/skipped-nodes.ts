import type { OperationReport } from '../core/rpc/report.ts';

/**
 * Corrects the skip reasons in a report made at the end of an operation. By then a skipped node may be back,
 * and a queried node may be gone, so the reasons come from the report made when the operation began, if there
 * is one.
 */
export function withInitialSkipReasons(
  ended: OperationReport,
  begun: OperationReport | undefined,
): OperationReport {
  const queried = new Set(ended.calls.map(({ node }) => node));
  const atFirst = new Map(begun?.nodes.map(({ node, skipped }) => [node, skipped]));
  const nodes = ended.nodes.map((each) => ({
    ...each,
    skipped: atFirst.get(each.node) ?? (queried.has(each.node) ? undefined : each.skipped),
  }));
  return { ...ended, nodes };
}
