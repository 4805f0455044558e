import type { OperationReport } from '../core/rpc/report.ts';

/**
 * An account says how the nodes stand when it is made, at the end. But one that was passed over may be back by then, and one that
 * was asked may have gone: so the reasons are those of the account that was told when the operation had `begun`, where there is one.
 */
export function withPassedOver(ended: OperationReport, begun: OperationReport | undefined): OperationReport {
  const asked = new Set(ended.calls.map(({ node }) => node));
  const atFirst = new Map(begun?.nodes.map(({ node, skipped }) => [node, skipped]));
  const nodes = ended.nodes.map(({ node, role, skipped }) => ({
    node,
    role,
    skipped: atFirst.get(node) ?? (asked.has(node) ? undefined : skipped),
  }));
  return { ...ended, nodes };
}
