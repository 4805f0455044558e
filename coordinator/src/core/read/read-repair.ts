import { emptyState, type KeyState } from '@circlet/shared/causality/key-state.ts';
import { digestOf } from '@circlet/shared/causality/state-codec.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Quorum } from '../client.ts';
import { type OperationEnv, mergeQuestions, type Operation } from '../rpc/operation.ts';
import type { Replies } from './replies.ts';

interface Repaired {
  readonly key: FullKey;
  readonly quorum: Quorum;
  /** Of the read. */
  readonly deadlineMs: number;
}

interface Repair {
  /** All that the read saw. */
  readonly state: KeyState;
  readonly to: readonly { readonly node: string; readonly clearsSuspect: boolean }[];
}

/**
 * Read repair (Dynamo, section 5): the merge of all that a read saw goes to every owner that answered and has anything else,
 * whether or not its answer was needed.
 */
export function readRepair(env: OperationEnv, read: Operation, of: Repaired, replies: Replies): void {
  const { state, to } = repairOf(env, of, replies) ?? NOTHING;
  for (const { node, clearsSuspect } of to) {
    env.count('read_repair');
    for (const question of mergeQuestions(of.key, state, [...replies.singleAttempt], 0, clearsSuspect)) {
      env.ask(read, node, question, clearsSuspect ? of.deadlineMs : env.nowMs + of.quorum.timeoutMs);
    }
  }
}

/** Who lacks what, by the answers so far; undefined when nobody does. */
export function repairOf(
  env: OperationEnv,
  { key, deadlineMs }: Repaired,
  replies: Replies,
): Repair | undefined {
  const answered = replies.contacts.filter(({ reply }) => reply !== undefined);
  const digests = new Set(answered.filter(({ isOwner }) => isOwner).map(({ reply }) => reply?.digest));
  const hasSuspect = answered.some(({ reply }) => reply?.what === 'suspect');
  const hasHolder = answered.some(
    ({ isOwner, reply }) => !isOwner && reply?.isAuthoritative === true && reply.state !== undefined,
  );
  if (digests.size <= 1 && !hasSuspect && !hasHolder) return undefined;
  const state = replies.mergedWithSuspects();
  const isVacant = state.siblings.length + state.history.actors.length + state.closed.length === 0;
  const digest = isVacant ? undefined : latin1(digestOf(env.digestKey, state));
  // Whoever takes a slot over may have the only copy that is left, and is not read: then only the pod itself can ask all.
  const { transitionReplicas } = env.preferences(vnodeOf(positionOf(key), env.ring.vnodes));
  const isMoving = transitionReplicas.some((name) => name !== undefined);
  const to = answered.flatMap(({ node, isOwner, reply }) => {
    if (!isOwner || reply === undefined) return [];
    const isSuspect = reply.what === 'suspect';
    // What heals is as old as the read, and the receiver judges its age by the deadline.
    const inTime = env.nowMs < deadlineMs && env.node(node).isInStep;
    const clearsSuspect = isSuspect && inTime && !isMoving && replies.haveAllShown(node);
    const isBehind = reply.digest !== digest && (isSuspect || !isVacant);
    return clearsSuspect || isBehind ? [{ node, clearsSuspect }] : [];
  });
  return { state, to };
}

const NOTHING: Repair = { state: emptyState, to: [] };
