import { type HealthReport, OK } from '@circlet/otel/health-server.ts';
import type { StorageNode } from './core/node.ts';

type Node = Pick<
  StorageNode,
  'readiness' | 'draining' | 'topology' | 'report' | 'isRefilling' | 'isRecovering' | 'isCatchingUp'
>;

/** The reserve of a large volume. A node with less may have room only for a moment. */
const FREE_BYTES_MIN = 64 * 1024 * 1024;

/**
 * The body of `/healthz/ready`. A strict probe passes only while the node also counts towards every quorum, so that
 * an orchestrator stops no other node before then.
 */
export function readinessReport(
  node: Node,
  isStrict: boolean,
  freeBytes = Number.POSITIVE_INFINITY,
  isStoreMissing = false,
): HealthReport {
  const checks = Object.fromEntries(
    Object.entries(node.readiness.checks).map(([check, holds]) => [check, holds ? OK : failureOf(check)]),
  );
  const report = { ...(node.draining !== undefined && { draining: node.draining }), checks };
  if (!isStrict) return report;
  const { writable, members: gossiped } = node.report;
  const obstacle = isStoreMissing ? 'its files were deleted or replaced' : 'the disk is full';
  return {
    ...report,
    checks: {
      ...checks,
      refilled: node.isRefilling ? 'not yet' : OK,
      writable: writable && freeBytes >= FREE_BYTES_MIN ? OK : obstacle,
    },
    members: (node.topology?.members ?? []).map(({ name, state }) => ({
      name,
      state: node.isRecovering(name) ? 'refilling' : state,
      status: gossiped.find((each) => each.name === name)?.status ?? 'down',
      ...(node.isCatchingUp(name) && { isCatchingUp: true as const }),
    })),
  };
}

function failureOf(check: string): string {
  return check === 'bus' ? 'not connected to NATS' : 'not yet';
}
