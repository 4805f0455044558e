import type { MessageOf } from './message.ts';

/**
 * A cluster upgrades pod by pod from the last release, 0.7.0, and from no earlier one.
 *
 * That release still serves the ones before it, so it asks each process what it can do. It refuses transactions beside a
 * node that states nothing, and takes slower paths. This file has what it must hear, and what it must not be sent.
 */

/** A coordinator states all nine in its heartbeats, and a node in its acks. */
export const ALL_CAPABILITIES = 0b1_1111_1111;

/**
 * 0.7.0 cannot read a staged intent. A coordinator that can adds this bit, and so does a node, while it knows of no
 * coordinator without it.
 */
export const JOINT_COMMITS = 1 << 9;

export function commitsJointly(stated: { readonly capabilities?: number | undefined } | undefined): boolean {
  return ((stated?.capabilities ?? 0) & JOINT_COMMITS) !== 0;
}

/** In a `releaseResponse`: every coordinator can follow a change of N, and a removal. */
export const FOLLOWS_CHANGES = {
  earlierCoordinators: [],
  removalSupport: { earlierCoordinators: [] },
} as const;

/** In a `refillResponse`: the source serves several requests of a peer at once. */
export const TAKES_MANY = { takesMany: true } as const;

/** In `treeNodes` at level 0: the sender can be given the hashes of large leaves. */
export const READS_IN_SLICES = { readsInSlices: true } as const;

export function coordinatorHeartbeat(sentMs: number): MessageOf<'heartbeat'> {
  return { kind: 'heartbeat', id: 0, sentMs, capabilities: ALL_CAPABILITIES | JOINT_COMMITS };
}

export const isBeforeLastRelease = (version: string): boolean => /^0\.[1-6]\./.test(version);

/**
 * Whether the sender runs a release before 0.7.0. Such a process may acknowledge a request that it has not understood. A
 * coordinator states no version, so those of 0.5.0 and 0.6.0 pass, and they understand all that a node sends.
 */
export function isTooOld(message: MessageOf<'heartbeat'> | MessageOf<'heartbeatAck'>): boolean {
  if (message.kind === 'heartbeatAck') return isBeforeLastRelease(message.version);
  return ((message.capabilities ?? 0) & ALL_CAPABILITIES) !== ALL_CAPABILITIES;
}

/** The fields of the alarm `peer_too_old`. */
export function tooOld(peer: string): { readonly peer: string; readonly reason: string } {
  const reason =
    'It runs a release before 0.7.0, and is treated as down. Upgrade the whole cluster to 0.7.0 first, or restart that process with this release.';
  return { peer, reason };
}
