import { assert, must } from '@circlet/shared/assert.ts';
import { TIMEOUT_MS_DEFAULT } from '@circlet/shared/protocol/limits.ts';
import type { AtomicKeys } from '../atomic/atomic-keys.ts';
import { withoutOutcome } from '../atomic/results.ts';
import { type Scope, scopeOf } from '../atomic/scope.ts';
import { contended, type Failure } from '../client.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import { caught, Failed, type Flow } from '../flow/flow.ts';
import type { Scheduler } from '../flow/scheduler.ts';
import type { ActiveRequests } from '../request/active-requests.ts';
import { unsent } from '../request/run.ts';
import type { Cycle } from '../cycle.ts';
import type {
  AttemptReport,
  SnapshotRequest,
  SnapshotResult,
  TransactionFailure,
  TransactionRequest,
  TransactionResult,
} from './contract.ts';
import type { TransactionEnv } from './env.ts';
import { KeyQueues } from './key-queues.ts';
import { earlierProcesses } from './releases.ts';
import { resultOfChecks, resultOfFailed } from './results.ts';
import { readUnchanged, snapshotOf } from './snapshot.ts';
import { Transaction } from './transaction.ts';

/**
 * Serves transactions and snapshots (rules 48 to 54).
 *
 *    Transaction -> Attempt -> AtomicKeys
 */
export class Transactions {
  private readonly env: TransactionEnv;
  private readonly clusterState: ClusterState;
  private readonly requests: ActiveRequests;

  constructor(
    cycle: Cycle,
    scheduler: Scheduler,
    clusterState: ClusterState,
    requests: ActiveRequests,
    keys: AtomicKeys,
  ) {
    this.clusterState = clusterState;
    this.requests = requests;
    this.env = {
      cycle,
      scheduler,
      keys,
      queues: new KeyQueues(),
      ring: () => must(clusterState.ring, 'requests are admitted only once a topology is known'),
    };
  }

  begin(request: TransactionRequest): void {
    const failure =
      this.refusalForReleases() ?? this.admit(request, request.operations.length, this.transact(request));
    if (failure !== undefined) this.respond(request, { kind: 'failed', failure }, []);
  }

  snapshot(request: SnapshotRequest): void {
    const failure = this.admit(request, request.keys.length, this.read(request));
    if (failure !== undefined) this.respondToRead(request, { kind: 'failed', failure }, []);
  }

  /** Starts a request's flow, or returns why it is refused. Its keys count in admission until its intents are gone. */
  private admit(
    request: TransactionRequest | SnapshotRequest,
    keys: number,
    flow: Flow<void>,
  ): Failure | undefined {
    const { requests } = this;
    const refusal = requests.open(request, requests.majority(TIMEOUT_MS_DEFAULT), 0);
    if (refusal !== undefined) return refusal;
    if (!requests.admission.admitFurtherKeys(keys - 1)) return requests.overloaded('none');
    this.env.scheduler.start(flow, (ended) => {
      assert(!(ended instanceof Failed), 'the client gets every failure');
      requests.admission.releaseFurtherKeys(keys - 1);
    });
    return undefined;
  }

  private refusalForReleases(): TransactionFailure | undefined {
    const processes = earlierProcesses(this.clusterState);
    return processes.length === 0 ? undefined : { code: 'upgrade_incomplete', processes };
  }

  private *transact(request: TransactionRequest): Flow<void> {
    const scope = scopeOf(request, request, this.env.cycle.nowMs);
    const checked = yield* caught(this.checkByReading(request, scope));
    if (checked instanceof Failed) {
      this.respond(request, { ...resultOfFailed(checked), failure: unsent(checked.failure) }, []);
    } else if (checked === undefined) {
      const transaction = new Transaction(this.env, request, scope);
      this.respond(request, yield* caught(transaction.decide()), transaction.attempts);
      yield* transaction.cleanUp();
    } else {
      this.respond(request, checked, []);
    }
  }

  /** Checks alone store no intents, unless their keys keep changing. Returns undefined if the transaction must run. */
  private *checkByReading(
    { operations }: TransactionRequest,
    scope: Scope,
  ): Flow<TransactionResult | undefined> {
    if (operations.some(({ action }) => action.kind !== 'check')) return undefined;
    const keys = operations.map(({ key }) => key);
    return yield* readUnchanged(this.env, scope, keys, (values) => resultOfChecks(operations, values));
  }

  private *read(request: SnapshotRequest): Flow<void> {
    const scope = scopeOf(request, request, this.env.cycle.nowMs);
    const unchanged = yield* caught(readUnchanged(this.env, scope, request.keys, snapshotOf));
    if (unchanged !== undefined || this.refusalForReleases() !== undefined) {
      this.respondToRead(request, unchanged ?? new Failed(contended(undefined)), []);
      return;
    }
    // The keys keep changing, so a transaction of checks holds them still.
    const operations = request.keys.map((key) => ({
      key,
      action: { kind: 'check' as const, condition: undefined },
    }));
    const checks = new Transaction(this.env, { ...request, operations, identity: undefined }, scope);
    const held = yield* caught(checks.decide());
    const result = held instanceof Failed || held.kind === 'failed' ? held : snapshotOf(checks.values);
    this.respondToRead(request, result, checks.attempts);
    yield* checks.cleanUp();
  }

  private respond(
    { id }: TransactionRequest,
    ended: TransactionResult | Failed,
    attempts: readonly AttemptReport[],
  ): void {
    const result = ended instanceof Failed ? resultOfFailed(ended) : ended;
    this.env.cycle.respond(id, { kind: 'transaction', result, attempts, reports: this.requests.close(id) });
  }

  private respondToRead(
    { id }: SnapshotRequest,
    ended: SnapshotResult | Failed,
    attempts: readonly AttemptReport[],
  ): void {
    const read = ended instanceof Failed ? resultOfFailed(ended) : ended;
    const result = read.kind === 'failed' ? { ...read, failure: withoutOutcome(read.failure) } : read;
    this.env.cycle.respond(id, { kind: 'snapshot', result, attempts, reports: this.requests.close(id) });
  }
}
