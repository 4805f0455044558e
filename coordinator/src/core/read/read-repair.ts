import { emptyState, type KeyState } from '@circlet/shared/causality/key-state.ts';
import { digestOf } from '@circlet/shared/causality/state-codec.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Quorum } from '../client.ts';
import type { OperationEnv, Operation } from '../rpc/operation.ts';
import { mergeRequests } from '../rpc/request-message.ts';
import type { Replies } from './replies.ts';

interface RepairOptions {
  readonly key: FullKey;
  readonly quorum: Quorum;
  /** The read's deadline. */
  readonly deadlineMs: number;
}

interface RepairPlan {
  /** The merge of all states that the read received. */
  readonly state: KeyState;
  readonly to: readonly { readonly node: string; readonly clearsSuspect: boolean }[];
}

/**
 * Performs read repair (Dynamo, section 5): sends the merge of all states received to every owner that
 * replied with a different or a damaged one, whether or not its reply was needed for the quorum.
 */
export function readRepair(
  env: OperationEnv,
  read: Operation,
  options: RepairOptions,
  replies: Replies,
): void {
  const { state, to } = planRepair(env, options, replies) ?? NO_REPAIR;
  for (const { node, clearsSuspect } of to) {
    env.count('read_repair');
    for (const request of mergeRequests(options.key, state, [...replies.singleAttempt], 0, clearsSuspect)) {
      env.sendRequest(
        read,
        node,
        request,
        clearsSuspect ? options.deadlineMs : env.nowMs + options.quorum.timeoutMs,
      );
    }
  }
}

/** Returns the repair that the replies so far call for, or undefined if the replicas agree. */
export function planRepair(
  env: OperationEnv,
  { key, deadlineMs }: RepairOptions,
  replies: Replies,
): RepairPlan | undefined {
  if (!replies.callsForRepair) return undefined;
  const state = replies.mergedWithSuspects();
  const isVacant = state.siblings.length + state.history.actors.length + state.supersededIds.length === 0;
  const digest = isVacant ? undefined : latin1(digestOf(env.digestKey, state));
  // A transition replica may hold the only remaining copy, and reads skip it. During a move, only the suspect
  // node itself can query all replicas.
  const { transitionReplicas } = env.preferences(vnodeOf(positionOf(key), env.ring.vnodes));
  const isMoving = transitionReplicas.some((name) => name !== undefined);
  const to = replies.contacts.flatMap(({ node, isOwner, reply }) => {
    if (!isOwner || reply === undefined) return [];
    const isSuspect = reply.content === 'suspect';
    // The state is as old as the read, and the receiver judges that age by the deadline.
    const inTime = env.nowMs < deadlineMs && env.node(node).isClockAccurate;
    const clearsSuspect = isSuspect && inTime && !isMoving && replies.haveOtherOwnersSentState(node);
    const isBehind = reply.isDamaged || (reply.digest !== digest && (isSuspect || !isVacant));
    return clearsSuspect || isBehind ? [{ node, clearsSuspect }] : [];
  });
  return { state, to };
}

const NO_REPAIR: RepairPlan = { state: emptyState, to: [] };
