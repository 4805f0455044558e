import type { Address, Role } from '../host/machine.ts';

/**
 * Every NATS subject is built here, from cluster ids and node names only, never from user input. The third
 * token is the channel, which keeps a credential's allow-list short:
 *
 *     circlet.<cluster>.request.<node>       coordinators to a storage node
 *     circlet.<cluster>.reply.<coordinator>  storage nodes to a coordinator
 *     circlet.<cluster>.peer.<node>          between storage nodes
 *     circlet.<cluster>.discover             topology requests to all storage nodes
 *     circlet.<cluster>.undelivered.<role>.<name>.<token>   the server's "no responders" reports
 */
export function subjectOf(cluster: string, from: Role, to: Address): string {
  if (to.name === '*') return discoverSubject(cluster);
  if (to.role === 'coordinator') return replySubject(cluster, to.name);
  return from === 'coordinator' ? requestSubject(cluster, to.name) : peerSubject(cluster, to.name);
}

/** Returns the subjects that a process subscribes to. */
export function listenSubjects(cluster: string, role: Role, name: string): readonly string[] {
  if (role === 'coordinator') return [replySubject(cluster, name)];
  return [requestSubject(cluster, name), peerSubject(cluster, name), discoverSubject(cluster)];
}

/** A subject's channel. The bus permissions let only one role publish on each of the first three. */
export type Channel = 'request' | 'reply' | 'peer' | 'discover';

export function channelOf(subject: string): Channel {
  return subject.split('.')[2] as Channel;
}

export function mayPublishOn(role: Role, channel: Channel): boolean {
  return channel === 'discover' || (channel === 'request') === (role === 'coordinator');
}

/** Returns the prefix for a frame's token. The server reports there when the frame found no subscriber. */
export function undeliveredPrefix(cluster: string, role: Role, name: string): string {
  return `circlet.${cluster}.undelivered.${role}.${name}.`;
}

const requestSubject = (cluster: string, node: string) => `circlet.${cluster}.request.${node}`;
const replySubject = (cluster: string, coordinator: string) => `circlet.${cluster}.reply.${coordinator}`;
const peerSubject = (cluster: string, node: string) => `circlet.${cluster}.peer.${node}`;
export const discoverSubject = (cluster: string) => `circlet.${cluster}.discover`;

// Wildcard subjects, for permissions.
export const everyRequest = (cluster: string) => requestSubject(cluster, '*');
export const everyReply = (cluster: string) => replySubject(cluster, '*');
export const everyPeer = (cluster: string) => peerSubject(cluster, '*');
export const everyUndelivered = (cluster: string, role: Role) => `circlet.${cluster}.undelivered.${role}.>`;
