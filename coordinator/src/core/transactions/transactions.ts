import { must } from '@circlet/shared/assert.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { AtomicExecutor, IntentHandler } from '../atomic/atomic-executor.ts';
import type { AtomicRequest } from '../atomic/contract.ts';
import type { RegisterRead, Unavailable, Voted } from '../atomic/results.ts';
import { contended, type Failure } from '../client.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import type { ActiveRequests } from '../request/active-requests.ts';
import { unsent } from '../request/run.ts';
import type { Step } from '../step.ts';
import type { TaskQueue } from '../watch/task-queue.ts';
import type {
  AttemptReport,
  SnapshotRequest,
  SnapshotResult,
  TransactionFailure,
  TransactionRequest,
  TransactionResult,
} from './contract.ts';
import type { TransactionEnv } from './env.ts';
import { type Flow, Flows } from './flows.ts';
import { KeyQueues } from './key-queues.ts';
import { get, readUnchanged, snapshotOf } from './reads.ts';
import { type Caller, lastStartOf, Registers } from './registers.ts';
import { earlierProcesses } from './releases.ts';
import { resultOfChecks, uncommitted, withoutOutcome } from './results.ts';
import { Settler } from './settler.ts';
import { Transaction } from './transaction.ts';

/**
 * Serves transactions and snapshots, and the requests for one key that meet a transaction's intent (rules 48 to 54).
 *
 *    Transaction -> Attempt -> Settler -> Registers -> AtomicExecutor
 */
export class Transactions implements IntentHandler {
  private readonly env: TransactionEnv;
  private readonly clusterState: ClusterState;
  private readonly requests: ActiveRequests;
  private readonly atomic: AtomicExecutor;

  constructor(
    step: Step,
    clusterState: ClusterState,
    requests: ActiveRequests,
    atomic: AtomicExecutor,
    tasks: TaskQueue,
  ) {
    this.clusterState = clusterState;
    this.requests = requests;
    this.atomic = atomic;
    const flows = new Flows(step, tasks);
    const registers = new Registers(step, requests, atomic);
    this.env = {
      step,
      flows,
      registers,
      settler: new Settler(step, flows, registers),
      queues: new KeyQueues(),
      lanes: atomic.lanes,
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

  /** Brings a key's replicas up to date, and settles its intent if its coordinator does not. */
  settleKey(key: FullKey, done: () => void): void {
    const { flows, registers, settler } = this.env;
    flows.start(
      registers.inBackground((caller) => registers.readThroughLead(caller, key)),
      (read) => {
        if (read.kind === 'failed') done();
        else flows.start(settler.waitFor(key, read.value.intent, read.reply.detail), done);
      },
    );
  }

  onTimer(id: number): void {
    this.env.flows.onTimer(id);
  }

  // ---- IntentHandler ----

  resolve(
    request: AtomicRequest,
    deadlineMs: number,
    read: RegisterRead,
    done: (read: RegisterRead | Unavailable) => void,
  ): void {
    this.env.flows.start(get(this.env, { ...request, deadlineMs }, request.key, read), (result) =>
      done(result.kind === 'failed' ? { ...result, failure: withoutOutcome(result.failure) } : result),
    );
  }

  waitFor(
    request: AtomicRequest,
    deadlineMs: number,
    { value, reply }: Voted,
    done: (failure: Failure | undefined) => void,
  ): void {
    const { flows, settler, step } = this.env;
    step.log('debug', 'atomic_blocked');
    const wait = settler.waitFor(request.key, value.intent, reply.detail);
    flows.start(flows.until(lastStartOf({ ...request, deadlineMs }), wait), (waited) =>
      done(waited === 'late' ? contended('none') : waited && unsent(waited.failure)),
    );
  }

  // ---- requests ----

  /** Starts a request's flow, or returns why it is refused. Its keys count in admission until its intents are gone. */
  private admit({ id }: Pick<Caller, 'id'>, keys: number, flow: Flow<void>): Failure | undefined {
    const { admission } = this.requests;
    const refusal = this.atomic.admitWrite(id);
    if (refusal !== undefined) return refusal;
    if (!admission.admitFurtherKeys(keys - 1)) return this.requests.overloaded('none');
    this.env.flows.start(flow, () => admission.releaseFurtherKeys(keys - 1));
    return undefined;
  }

  private refusalForReleases(): TransactionFailure | undefined {
    const processes = earlierProcesses(this.clusterState);
    return processes.length === 0 ? undefined : { code: 'upgrade_incomplete', processes };
  }

  private *transact(request: TransactionRequest): Flow<void> {
    const caller = this.callerOf(request);
    const result = yield* this.checkByReading(request.operations, caller);
    if (result !== undefined) return this.respond(request, result, []);
    const transaction = new Transaction(this.env, request, caller);
    this.respond(request, yield* transaction.decide(), transaction.attempts);
    yield* transaction.cleanUp();
  }

  /** Checks alone store no intents, unless their keys keep changing. Returns undefined if the transaction must run. */
  private *checkByReading(
    operations: TransactionRequest['operations'],
    caller: Caller,
  ): Flow<TransactionResult | undefined> {
    if (operations.some(({ action }) => action.kind !== 'check')) return undefined;
    const keys = operations.map(({ key }) => key);
    const result = yield* readUnchanged(this.env, caller, keys, (values) =>
      resultOfChecks(operations, values),
    );
    if (result?.kind !== 'failed' || !('outcome' in result.failure)) return result;
    return uncommitted({ kind: 'failed', failure: result.failure }, result.operation);
  }

  private *read(request: SnapshotRequest): Flow<void> {
    const caller = this.callerOf(request);
    const unchanged = yield* readUnchanged(this.env, caller, request.keys, snapshotOf);
    if (unchanged !== undefined || this.refusalForReleases() !== undefined) {
      this.respondToRead(request, unchanged ?? { kind: 'failed', failure: contended(undefined) }, []);
      return;
    }
    // The keys keep changing, so a transaction of checks holds them still.
    const operations = request.keys.map((key) => ({
      key,
      action: { kind: 'check' as const, condition: undefined },
    }));
    const checks = new Transaction(this.env, { ...request, operations, identity: undefined }, caller);
    const result = yield* checks.decide();
    this.respondToRead(
      request,
      result.kind === 'failed' ? result : snapshotOf(checks.values),
      checks.attempts,
    );
    yield* checks.cleanUp();
  }

  private callerOf(request: TransactionRequest | SnapshotRequest): Caller {
    const { id, atMs, timeoutMs, isExplained = false, isTraced = false, traceBuffer } = request;
    return {
      id,
      atMs,
      timeoutMs,
      isExplained,
      isTraced,
      traceBuffer,
      deadlineMs: this.env.step.nowMs + timeoutMs,
    };
  }

  private respond(
    { id }: TransactionRequest,
    result: TransactionResult,
    attempts: readonly AttemptReport[],
  ): void {
    this.env.step.respond(id, { kind: 'transaction', result, attempts, reports: this.requests.close(id) });
  }

  private respondToRead(
    { id }: SnapshotRequest,
    read: SnapshotResult,
    attempts: readonly AttemptReport[],
  ): void {
    const result = read.kind === 'failed' ? { ...read, failure: withoutOutcome(read.failure) } : read;
    this.env.step.respond(id, { kind: 'snapshot', result, attempts, reports: this.requests.close(id) });
  }
}
