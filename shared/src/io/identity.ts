import { randomBytes } from 'node:crypto';
import { latin1 } from '../codec/bytes.ts';
import { type SipKey, siphash } from '../hash/siphash.ts';
import type { Identity } from '../host/outbox.ts';
import type { Role } from '../host/machine.ts';

/** Returns a boot id: 64 random bits, never read from disk (design principle 3). */
export function newBoot(): string {
  return randomBytes(8).toString('base64url');
}

/**
 * Returns a process's identity on the wire. The mark is keyed, so another cluster or another secret does not
 * match.
 */
export function identityOf(cluster: string, clusterKey: SipKey, role: Role, name: string): Identity {
  const digest = siphash(clusterKey, new TextEncoder().encode(`cluster/${cluster}`));
  return { cluster, clusterMark: latin1(digest, 0, 8), role, name, boot: newBoot() };
}
