import type { Bid } from '@circlet/shared/atomic/ballot.ts';
import type {
  ProposeAll,
  ProposeAllReply,
  VoteAll,
} from '@circlet/shared/protocol/coordinator-node/joint.ts';
import { lastStartOf, type Scope, settlingScope } from '../atomic/scope.ts';
import { tracedFor } from '../request/origin.ts';
import type {
  NodeReply,
  Operation,
  OperationEnv,
  OutgoingRequest,
  RequestFailure,
} from '../rpc/operation.ts';
import { nodeTimeoutMs } from '../write/node-timeout.ts';
import type { JointOwners } from './joint-lead.ts';

export type JointReport =
  /** `granted`: a majority has this verdict. `unsettled`: the lead has staged the transaction, and no voter has granted it. */
  | { readonly kind: 'granted' | 'unsettled'; readonly reply: ProposeAllReply }
  /** After `declined` and `busy` the transaction has had no effect. After `unknown` the lead may still stage it. */
  | { readonly kind: 'declined' | 'busy' | 'unknown' };

export interface JointOptions extends JointOwners {
  readonly id: number;
  readonly scope: Scope;
  readonly proposal: Omit<ProposeAll, 'id' | 'deadlineMs' | 'promised'>;
  /** Called once. */
  readonly report: (report: JointReport) => void;
}

interface OpenRequest {
  readonly node: string;
  readonly id: number;
  readonly sentMs: number;
  /** How far the node had answered when the present wait began. */
  answeredMs: number;
}

/**
 * The messages of one joint commit (rule 63).
 *
 *    propose --staged--> votes --the first grant--> the client's response, and the applied states for the lead
 *      ^  |  \--refused--> votes --the first grant--> the client's response
 *      |   \--claimed--> votes --the first grant--\
 *      \------------------------------------------/
 *
 * It tries nothing twice, and no second lead. Whatever else happens ends it, and the two-phase commit takes over.
 */
export class JointOperation implements Operation {
  readonly id: number;
  readonly tracedFor: number | undefined;
  private readonly options: JointOptions;
  /** The lead's last reply, while the voters are asked. */
  private reply: ProposeAllReply | undefined;
  /** The unanswered requests of this round. */
  private open: readonly OpenRequest[] = [];
  private hasClaimed = false;
  private isAnyDenied = false;
  /** An earlier boot of the lead may have staged the transaction. */
  private isPossiblyDone = false;
  private isReported = false;

  constructor(options: JointOptions) {
    this.id = options.id;
    this.tracedFor = tracedFor(options.scope.origin);
    this.options = options;
  }

  begin(env: OperationEnv): void {
    this.propose(env, []);
  }

  /** Votes count only within one epoch. A later one may have other owners, or a new disk for the lead. */
  restart(env: OperationEnv): void {
    this.giveUp(env);
  }

  onReply(env: OperationEnv, _node: string, requestId: number, message: NodeReply): void {
    if (!this.close(requestId)) return;
    const { reply } = this;
    if (env.nowMs > this.options.scope.deadlineMs) this.giveUp(env);
    else if (message.kind === 'proposeAllReply') this.onProposed(env, message);
    else if (
      reply !== undefined &&
      !this.isReported &&
      message.kind === 'voteReply' &&
      message.verdict === 'granted'
    )
      this.onGranted(env, reply);
    else this.onDenied(env);
  }

  onFailure(env: OperationEnv, _node: string, requestId: number, failure: RequestFailure): void {
    if (!this.close(requestId)) return;
    if (this.reply !== undefined || failure === 'internal') this.onDenied(env);
    else this.end(env, { kind: failure === 'busy' || failure === 'expired' ? 'busy' : 'declined' });
  }

  markPossiblyDone(): void {
    if (this.reply === undefined) this.isPossiblyDone = true;
  }

  onTimer(env: OperationEnv): void {
    for (const { node, sentMs } of this.open) env.node(node).recordTimeout(sentMs, env.nowMs);
    if (
      env.nowMs < this.options.scope.deadlineMs &&
      this.open.every((request) => isWorthWaiting(env, request))
    )
      this.wakeAfterTimeout(env);
    else this.giveUp(env);
  }

  onNodeGone(env: OperationEnv, node: string): void {
    const request = this.open.find((each) => each.node === node);
    if (request !== undefined && this.close(request.id)) this.onDenied(env);
  }

  onStuck(env: OperationEnv, _node: string, requestId: number): void {
    if (this.isReported || !this.open.some(({ id }) => id === requestId)) return;
    if (this.reply === undefined || this.isAnyDenied) this.giveUp(env);
  }

  private propose(env: OperationEnv, promised: readonly (Bid | undefined)[]): void {
    const { lead, proposal, scope } = this.options;
    this.reply = undefined;
    // The client's next write may already be in the rows (rule 62).
    if (scope.client?.isDisconnected === true) this.end(env, { kind: 'declined' });
    else if (env.nowMs >= lastStartOf(scope)) this.end(env, { kind: 'busy' });
    else this.beginRound(env, [lead], { kind: 'proposeAll', ...proposal, promised });
  }

  private onProposed(env: OperationEnv, reply: ProposeAllReply): void {
    const { verdict } = reply;
    if (verdict === 'declined' || (verdict === 'claimed' && this.hasClaimed)) {
      this.end(env, { kind: 'declined' });
      return;
    }
    if (verdict === 'claimed') env.count('atomic_claimed');
    this.hasClaimed ||= verdict === 'claimed';
    this.reply = reply;
    this.beginRound(env, this.options.voters, this.voteOn(verdict, reply));
  }

  private onGranted(env: OperationEnv, reply: ProposeAllReply): void {
    if (reply.verdict === 'claimed') {
      this.propose(env, reply.bids);
      return;
    }
    if (reply.verdict === 'staged') this.send(env, this.options.lead, this.voteOn('committed', reply));
    this.report({ kind: 'granted', reply });
    // It waits for the other replies, so that it repeats what the bus loses, and notices a silent owner.
    if (this.open.length === 0) env.finish(this);
  }

  private onDenied(env: OperationEnv): void {
    this.isAnyDenied = true;
    if (this.open.length === 0) this.giveUp(env);
  }

  private voteOn(verdict: VoteAll['verdict'], { entries }: ProposeAllReply): OutgoingRequest {
    return { kind: 'voteAll', key: this.options.proposal.key, verdict, entries };
  }

  private beginRound(env: OperationEnv, nodes: readonly string[], request: OutgoingRequest): void {
    this.open = [];
    this.isAnyDenied = false;
    for (const node of nodes) this.send(env, node, request);
    this.wakeAfterTimeout(env);
  }

  private wakeAfterTimeout(env: OperationEnv): void {
    const { deadlineMs, timeoutMs } = this.options.scope;
    const waitMs = nodeTimeoutMs(env, this.reply === undefined ? this.options.lead : undefined, timeoutMs);
    for (const request of this.open) request.answeredMs = env.node(request.node).pace.answeredMs.write;
    env.wake(this, Math.min(deadlineMs, env.nowMs + waitMs));
  }

  private send(env: OperationEnv, node: string, request: OutgoingRequest): void {
    const id = env.sendRequest(this, node, request, this.deadlineOf(env, request));
    this.open = [...this.open, { node, id, sentMs: env.nowMs, answeredMs: env.nowMs }];
  }

  /** Intents that stay cost far more than the transaction. So the lead stages none without time for the votes, and always ends them. */
  private deadlineOf(env: OperationEnv, request: OutgoingRequest): number {
    const { scope } = this.options;
    if (request.kind === 'proposeAll') return lastStartOf(scope);
    return (request.kind === 'voteAll' && request.verdict === 'committed' ? settlingScope(env.nowMs) : scope)
      .deadlineMs;
  }

  /** Returns whether the request was open. */
  private close(requestId: number): boolean {
    const { open } = this;
    this.open = open.filter(({ id }) => id !== requestId);
    return this.open.length < open.length;
  }

  private giveUp(env: OperationEnv): void {
    const { reply } = this;
    if (reply?.verdict === 'staged') this.end(env, { kind: 'unsettled', reply });
    else this.end(env, { kind: reply === undefined ? 'unknown' : 'declined' });
  }

  private end(env: OperationEnv, report: JointReport): void {
    this.open = [];
    this.report(report);
    env.finish(this);
  }

  private report(report: JointReport): void {
    if (this.isReported) return;
    this.isReported = true;
    const isCommitted = report.kind === 'granted' && report.reply.verdict === 'staged';
    this.options.report(this.isPossiblyDone && !isCommitted ? { kind: 'unknown' } : report);
  }
}

/**
 * Whether a request is only delayed, because the bus has stalled, or its node is still answering earlier ones. Two phases would
 * wait just as long, and give an overloaded cluster twice the work.
 */
function isWorthWaiting(env: OperationEnv, { node, sentMs, answeredMs }: OpenRequest): boolean {
  const { isInDoubt, pace } = env.node(node);
  return isInDoubt || (pace.answeredMs.write > answeredMs && pace.answeredMs.write <= sentMs);
}
