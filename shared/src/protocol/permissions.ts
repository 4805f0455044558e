import type { Role } from '../host/machine.ts';
import { discoverSubject, everyPeer, everyReply, everyRequest, everyUndelivered } from './subjects.ts';

/**
 * What the credential of a role may do on the bus: exactly the subjects that its pods use. So a stolen one of a storage pod can neither ask
 * as coordinators do nor read what they are answered.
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
