import { must } from '@circlet/shared/assert.ts';
import { hasExpired, hasPendingClaim, registerOf, valueOf } from '@circlet/shared/atomic/register.ts';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import type { ProposeReply } from '@circlet/shared/protocol/coordinator-node/atomic.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, prefixOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Outcome } from '../client.ts';
import { Failed, type Flow } from '../flow/flow.ts';
import type { ActiveRequests } from '../request/active-requests.ts';
import { majorityOfOwners } from '../request/quorum.ts';
import type { Command } from '../rpc/operation.ts';
import type { Operations } from '../rpc/operations.ts';
import type { StepLabel } from '../rpc/report.ts';
import type { CoordinatorCycle } from '../cycle.ts';
import { commandOf, isRead } from './command.ts';
import { ConsensusRun, type ConsensusEnv } from './consensus-run.ts';
import { KnownLeads } from './known-leads.ts';
import { decodeVerdict, type RegisterRead, type Voted } from './results.ts';
import { clockFor, type Scope } from './scope.ts';

export interface ProposeOptions {
  /** For reports: which step of a transaction this is. */
  readonly label?: StepLabel | undefined;
  /** Waits until a write that an intent has blocked can try again. A step of a transaction gets that verdict instead. */
  readonly waitForIntent?: (blocked: Voted) => Flow<void>;
}

/** Linearizable operations on the register of one atomic key (rules 26 to 31). They show an intent, and do not resolve it. */
export class Registers {
  private readonly cycle: CoordinatorCycle;
  private readonly operations: Operations;
  private readonly requests: ActiveRequests;
  private readonly consensusEnv: ConsensusEnv;

  constructor(cycle: CoordinatorCycle, operations: Operations, requests: ActiveRequests) {
    this.cycle = cycle;
    this.operations = operations;
    this.requests = requests;
    this.consensusEnv = { cycle, operations, requests, knownLeads: new KnownLeads() };
  }

  /** Makes a strict read, and goes through the lead if that does not settle it (rule 28). */
  *read(scope: Scope, key: FullKey): Flow<RegisterRead> {
    if (this.isMoving(key)) return yield* this.readThroughLead(scope, key);
    const { origin, atMs, timeoutMs, deadlineMs } = scope;
    const quorum = majorityOfOwners(this.operations.ring.topology.replicas, timeoutMs);
    const { read } = yield* this.requests.read(origin, key, { quorum, atMs, atLeast: undefined, deadlineMs });
    return this.resultIfSettled(scope, key, read.agreed) ?? (yield* this.readThroughLead(scope, key));
  }

  /** Also brings the lead's state to replicas that lag. */
  readThroughLead(scope: Scope, key: FullKey): Flow<Voted> {
    return this.propose(scope, commandOf(scope, key, GET));
  }

  /** Has the key's lead run a command, and a majority vote for the result. A refusal is a result too. */
  *propose(scope: Scope, command: Command, { label, waitForIntent }: ProposeOptions = {}): Flow<Voted> {
    const decode = (reply: ProposeReply, isReplay: boolean): Voted =>
      this.unlessDamaged(isRead(command) ? undefined : 'unknown', () =>
        decodeVerdict(reply, isReplay, this.operations.ring.topology.generation),
      );
    const run = new ConsensusRun(this.consensusEnv, scope, command, label);
    const { reply, isReplay } = yield* run.decide(function* (blocked) {
      yield* must(waitForIntent, 'only a write is suspended by an intent')(decode(blocked, false));
    });
    return decode(reply, isReplay);
  }

  /** Notes that a joint commit has made `lead` the key's lead, so that the key's next operation needs no redirect. */
  learnLead(key: FullKey, lead: string): void {
    const { ring } = this.operations;
    const position = positionOf(key);
    const { lead: preferred } = this.operations.preferences(vnodeOf(position, ring.vnodes));
    this.consensusEnv.knownLeads.learn(prefixOf(position), ring.topology.epoch, lead, preferred);
  }

  /** Fails the request, and not the process, if what a node has sent cannot be decoded. */
  unlessDamaged<T>(outcome: Outcome | undefined, decode: () => T): T {
    try {
      return decode();
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.cycle.log('alarm', 'value_damaged', { error: error.message });
      throw new Failed({ code: 'internal', outcome });
    }
  }

  /**
   * A read asks only a majority of the owners. That is too few if a slot moves, which has voted only when both of its
   * nodes have (rule 28), or if N changes (rule 38).
   */
  private isMoving(key: FullKey): boolean {
    const { ring } = this.operations;
    if (!ring.isMoving) return false;
    if (ring.resize !== undefined) return true;
    const { transitionReplicas } = this.operations.preferences(vnodeOf(positionOf(key), ring.vnodes));
    return transitionReplicas.some((name) => name !== undefined);
  }

  /**
   * Returns the result of a get if a majority of the owners have one state, which shows that its value was chosen
   * (rule 28). That does not follow under a claim. Repair can copy X from A to C after C has granted B's claim, and B is
   * about to continue without X.
   */
  private resultIfSettled(
    scope: Scope,
    key: FullKey,
    agreed: KeyState | undefined,
  ): RegisterRead | undefined {
    // The read may have restarted in an epoch in which a move began.
    if (agreed === undefined || this.isMoving(key)) return undefined;
    const { ring } = this.operations;
    return this.unlessDamaged(undefined, () => {
      const register = registerOf(agreed, ring.topology.generation);
      if (hasPendingClaim(register)) return undefined;
      const value = valueOf(register);
      return hasExpired(value, clockFor(ring, scope.atMs)) ? undefined : { value, state: agreed };
    });
  }
}

const GET = { kind: 'get' } as const;
