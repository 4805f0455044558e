import type { Role } from '../host/machine.ts';
import { discoverSubject, everyPeer, everyReply, everyRequest, everyUndelivered } from './subjects.ts';

/**
 * The NATS permissions of a role: exactly the subjects that it uses. A stolen storage credential can
 * therefore neither send coordinator requests nor read the replies to them.
 */
export interface Permissions {
  readonly publish: readonly string[];
  readonly subscribe: readonly string[];
}

export function permissionsOf(cluster: string, role: Role): Permissions {
  const undelivered = everyUndelivered(cluster, role);
  if (role === 'coordinator') {
    return {
      publish: [everyRequest(cluster), discoverSubject(cluster)],
      subscribe: [everyReply(cluster), undelivered],
    };
  }
  return {
    publish: [everyPeer(cluster), everyReply(cluster), discoverSubject(cluster)],
    subscribe: [everyRequest(cluster), everyPeer(cluster), discoverSubject(cluster), undelivered],
  };
}
