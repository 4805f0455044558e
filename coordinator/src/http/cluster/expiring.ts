import type { ClusterSummary } from '@circlet/shared/api/cluster.ts';
import type { CredentialExpiry } from '@circlet/shared/io/certificate-expiry.ts';

/** The alert CircletCredentialExpires uses the same periods. */
const NOTICE_DAYS = { token: 14, certificate: 30, ca: 30 };

/** Returns the credentials that expire soon or have expired, the earliest first. */
export function expiring(expiries: readonly CredentialExpiry[], nowMs: number): ClusterSummary['expiring'] {
  const due = expiries
    .filter(({ kind, atMs }) => atMs - nowMs < NOTICE_DAYS[kind] * 86_400_000)
    .toSorted((a, b) => a.atMs - b.atMs)
    .map(({ kind, name, atMs }) => ({ kind, name, expiresAt: new Date(atMs).toISOString() }));
  return due.length === 0 ? undefined : due;
}
