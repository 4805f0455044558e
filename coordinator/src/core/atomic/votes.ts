import { assert } from '@circlet/shared/assert.ts';
import {
  leadsToWrite,
  type ProposeReply,
  type VoteReply,
} from '@circlet/shared/protocol/coordinator-node/atomic.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { PreferenceList } from '@circlet/shared/ring/preference-list.ts';
import type { Command, Operation, OperationEnv } from '../rpc/operation.ts';
import { Placement, type PlacementEnv, type Target } from '../write/placement.ts';

/** Returns the write replicas that can take a vote now. Fallbacks never do: A and B could choose X while C and D choose Y. */
export function votersOf(env: PlacementEnv, preferences: PreferenceList, freesSpace = false): Placement {
  const placement = new Placement();
  placement.preferences = preferences;
  const add = (name: string | undefined, slot: number, role: Target['role']): void => {
    if (name !== undefined && env.node(name).isWritable(env.nowMs, freesSpace))
      placement.add(env, name, slot, role, 'row');
  };
  preferences.owners.forEach((name, slot) => add(name, slot, 'owner'));
  preferences.transitionReplicas.forEach((name, slot) => add(name, slot, 'transition'));
  return placement;
}

interface VoteRequest {
  readonly requestId: number;
  /** The voter itself, or the lead when the request brings it the voter's state. */
  readonly node: string;
  readonly voter: Target;
}

/**
 * Collects the votes for one state of a lead, within one epoch (rule 27). They count by slot, as the copies of a
 * write do, so a moving slot needs both of its nodes.
 *
 * A voter may answer a claim with a state that the lead lacks. Its vote counts once the lead has merged that.
 */
export class Votes {
  readonly lead: string;
  readonly proposed: ProposeReply;
  readonly voters: Placement;
  /** When the open requests were last sent. */
  sentMs = 0;
  private readonly operation: Operation;
  private readonly key: FullKey;
  private readonly deadlineMs: number;
  private readonly isStep: true | undefined;
  private readonly writesNothing: true | undefined;
  private readonly requests: VoteRequest[] = [];

  constructor(
    operation: Operation,
    { command, deadlineMs }: { readonly command: Command; readonly deadlineMs: number },
    voters: Placement,
    lead: string,
    proposed: ProposeReply,
  ) {
    this.operation = operation;
    this.key = command.key;
    this.isStep = command.step && true;
    this.writesNothing = leadsToWrite(command) ? undefined : this.isStep;
    this.deadlineMs = deadlineMs;
    this.voters = voters;
    this.lead = lead;
    this.proposed = proposed;
  }

  get isForClaim(): boolean {
    return this.proposed.verdict === 'claimed';
  }

  get isSettled(): boolean {
    return this.voters.isSettled;
  }

  /** Whether a vote waits for the lead, to end its sync or to merge the voter's state. */
  get awaitsLead(): boolean {
    return this.requests.some(({ node, voter }) => node === this.lead && voter.status === 'open');
  }

  /** Whether another node's vote waits for the lead to merge that node's state. */
  get awaitsMerge(): boolean {
    return this.requests.some(({ node, voter }) => node !== voter.node && voter.status === 'open');
  }

  /**
   * The lead's reply is its own vote: it committed the state with its ballot on top. If the state has come ahead of the lead's
   * sync, that vote is still to come, as the reply to the request `unsynced` (rule 57).
   */
  begin(env: OperationEnv, unsynced: number | undefined): void {
    assert(this.proposed.verdict !== 'redirected', 'a redirect has no state to vote on');
    assert(this.requests.length === 0, 'a vote begins once');
    // A transition replica must vote too, or it could lack a chosen value when reads switch to it (rule 10).
    for (const voter of this.voters.targets) voter.status = voter.node === this.lead ? 'acked' : 'open';
    this.sendToOpen(env);
    const own = this.voters.targetOf(this.lead);
    if (unsynced === undefined || own === undefined) return;
    // B stores X, and the lead A loses it in a power cut. Had A counted, A and C would be a majority that lacks an answered value.
    own.status = 'open';
    this.requests.push({ requestId: unsynced, node: this.lead, voter: own });
  }

  /** Sends the state to the voters that have not replied. The reply to an earlier request still counts. */
  sendToOpen(env: OperationEnv): void {
    this.sentMs = env.nowMs;
    for (const voter of this.voters.targets)
      if (voter.status === 'open') this.send(env, voter.node, voter, this.proposed.state, this.isForClaim);
  }

  recordTimeouts(env: OperationEnv): void {
    for (const { node, voter } of this.requests)
      if (voter.status === 'open') env.node(node).recordTimeout(this.sentMs, env.nowMs);
  }

  has(requestId: number): boolean {
    return this.requests.some((each) => each.requestId === requestId);
  }

  onGranted(env: OperationEnv, requestId: number, { state }: VoteReply): void {
    const voter = this.take(requestId);
    if (voter === undefined || voter.status === 'acked') return;
    // A and C have chosen X, and B claims the key without it. If C's vote counted before B has merged C's state, B would
    // continue from the value before X.
    voter.status = state.length === 0 ? 'acked' : 'open';
    if (state.length > 0) this.send(env, this.lead, voter, state, false);
  }

  onDenied(requestId: number): void {
    const voter = this.take(requestId);
    if (voter?.status === 'open') voter.status = 'failed';
  }

  onNodeGone(node: string): void {
    const voter = this.voters.targetOf(node);
    if (voter?.status === 'open') voter.status = 'failed';
  }

  private take(requestId: number): Target | undefined {
    const i = this.requests.findIndex((each) => each.requestId === requestId);
    return i < 0 ? undefined : this.requests.splice(i, 1)[0]?.voter;
  }

  private send(env: OperationEnv, node: string, voter: Target, state: Uint8Array, wantsState: boolean): void {
    assert(!voter.isHint, 'a fallback never votes');
    assert(voter.status === 'open', 'a request is for a vote that is still open');
    const { key, isStep, writesNothing } = this;
    const request = { kind: 'vote' as const, key, wantsState, state, isStep, writesNothing };
    this.requests.push({
      requestId: env.sendRequest(this.operation, node, request, this.deadlineMs),
      node,
      voter,
    });
  }
}
