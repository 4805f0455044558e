import { type Context, emptyContext, isTruncated, withoutPruned } from '@circlet/shared/causality/context.ts';
import { knowsWrite, type WriteId } from '@circlet/shared/causality/key-state.ts';
import { SMALL_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { OperationReport, Settled, Subject } from '../rpc/report.ts';
import { Admission } from '../rpc/admission.ts';
import {
  type ClientAnswer,
  type ClientRequest,
  type Failure,
  type GetRequest,
  type Outcome,
  overloaded,
  type Reading,
  type WriteRequest,
} from '../client.ts';
import type { Operation } from '../rpc/operation.ts';
import type { Membership } from '../cluster/cluster-state.ts';
import type { Operations } from '../rpc/operations.ts';
import { brokenCondition } from './precondition.ts';
import { ReadOperation, type ReadOperationResult } from '../read/read.ts';
import type { Step } from '../step.ts';
import { WriteOperation, type WriteOperationResult } from '../write/write.ts';

export interface RequestLimits {
  /** Requests under way before further ones are refused with 429. */
  readonly requestsMax: number;
  /** Bytes of values held for requests under way, answered or not, before further large reads and writes are refused. */
  readonly bytesMax: number;
  /** Bytes of responses that clients have not taken yet. They count against `bytesMax` for reads. */
  readonly responses?: { readonly bytes: number };
  /** Default `SMALL_BYTES_MAX`. The simulator lowers it, so that its short values take the path of large ones. */
  readonly smallBytesMax?: number | undefined;
}

/** The coordinator's own requests that are admitted beyond every limit. Clients cause some too, by `/v1/buckets`. */
const OWN_RESERVE = 8;

/** One read of a request, which may take several operations when its row turns out to be larger than was thought. */
interface Read {
  readonly request: ClientRequest;
  readonly atLeast: Context | undefined;
  readonly deadlineMs: number;
  /** Undefined when the request is answered, and the read goes on only to repair. */
  readonly done: ((result: ReadOperationResult) => void) | undefined;
}

/**
 * What clients ask for, as reads and writes:
 *
 *     get                                       read
 *     put, delete                               write
 *     with a condition; delete without context  read, then write what replaces that
 *     returning the value                       ..., then read what is as new as the write
 */
export class Requests {
  readonly admission: Admission;
  private readonly step: Step;
  private readonly membership: Membership;
  private readonly operations: Operations;
  private readonly limits: RequestLimits;
  private readonly smallBytesMax: number;
  /** Of the writes under way that did not go through `admission`. */
  private smallBytes = 0;
  private readonly answering = new Set<number>();
  /** Those of them that are in the reserve of the coordinator's own. */
  private readonly reserved = new Set<number>();
  /** Those of them whose write may have a second dot. */
  private readonly twinned = new Set<number>();
  /** What has been told so far of those that are explained, by request. */
  private readonly accounts = new Map<number, readonly OperationReport[]>();

  constructor(step: Step, membership: Membership, operations: Operations, limits: RequestLimits) {
    this.step = step;
    this.membership = membership;
    this.operations = operations;
    this.limits = limits;
    this.smallBytesMax = limits.smallBytesMax ?? SMALL_BYTES_MAX;
    this.admission = new Admission(step, limits.bytesMax);
  }

  /** Requests that wait for their answer. */
  get active(): number {
    return this.answering.size;
  }

  get bytesHeld(): number {
    return this.smallBytes + this.admission.bytes;
  }

  begin(request: ClientRequest): void {
    if (request.isOwn === true && this.reserved.size < OWN_RESERVE) this.reserved.add(request.id);
    const refusal = this.refusal(request);
    if (refusal !== undefined) {
      this.fail(request, refusal);
      return;
    }
    this.answering.add(request.id);
    const deadlineMs = this.step.nowMs + request.quorum.timeoutMs;
    if (request.kind === 'get') {
      this.get({ ...request, atLeast: this.ofThisCluster(request.atLeast) }, deadlineMs);
      return;
    }
    const write = { ...request, context: this.ofThisCluster(request.context) };
    if (readsFirst(write)) this.readThenWrite(write, deadlineMs);
    else this.write(write, write.context ?? emptyContext, deadlineMs);
  }

  /** What a cluster before this one had shown, no reap round of this one knows of: its epochs say nothing here. */
  private ofThisCluster(context: Context | undefined): Context | undefined {
    const isOurs = context?.generation === this.membership.ring?.topology.generation;
    return context === undefined || isOurs ? context : { ...context, epoch: undefined };
  }

  /** Why a request is not even begun. Nothing was sent, so a write refused here never appears. */
  private refusal(request: ClientRequest): Failure | undefined {
    const outcome = request.kind === 'write' ? ('none' as const) : undefined;
    if (this.membership.ring === undefined || !this.membership.isConnected) {
      const need = request.kind === 'write' ? request.quorum.w : request.quorum.r;
      const from = request.quorum.sloppy ? 'any' : 'owners';
      return { code: 'quorum_unavailable', need, got: 0, from, outcome };
    }
    const { requestsMax, bytesMax } = this.limits;
    // Large transfers do not count here: they must not crowd out small ones.
    const bytes = request.kind === 'write' ? bytesOf(request) : 0;
    const isFull = this.answering.size >= requestsMax || this.smallBytes + bytes > bytesMax;
    return isFull && !this.reserved.has(request.id) ? this.overloaded(outcome) : undefined;
  }

  private overloaded(outcome: Outcome | undefined): Failure {
    this.step.log('debug', 'request_refused_overloaded');
    return overloaded(outcome);
  }

  private get(request: GetRequest, deadlineMs: number): void {
    this.read(request, request.atLeast, deadlineMs, (result) => this.respond(request, result));
  }

  /** A condition is checked, and a delete without context decided, on what the coordinator reads: at the first attempt. */
  private readThenWrite(request: WriteRequest, deadlineMs: number): void {
    const { quorum } = request;
    // A delete that names nothing replaces what R owners know, or it would be acknowledged and spare what it was meant for.
    const firm = isBlindDelete(request)
      ? { ...quorum, rIsExplicit: true, pr: Math.max(quorum.pr, quorum.r) }
      : quorum;
    this.read({ ...request, quorum: firm }, undefined, deadlineMs, (result) => {
      if (result.kind === 'failed') {
        this.fail(request, unwritten(result.failure));
      } else if (this.step.nowMs >= deadlineMs) {
        // A write that is begun at its deadline may be born past it: its lead's clock is known to some milliseconds.
        const need = quorum.w;
        this.fail(request, { code: 'quorum_unavailable', need, got: 0, from: 'any', outcome: 'none' });
      } else {
        this.writeOver(result.reading, request, deadlineMs);
      }
    });
  }

  private writeOver(reading: Reading, request: WriteRequest, deadlineMs: number): void {
    // It was done before, and the reply to it was lost: whatever its condition meets now, it has been met.
    if (knowsWrite(reading.state, request.write.writeId)) {
      const { context: sent } = request;
      const context =
        sent === undefined
          ? contextAgain(reading, request.write.writeId)
          : withoutPruned(sent, reading.state);
      this.write(request, context, deadlineMs, reading);
      return;
    }
    const broken = brokenCondition(this.operations.digestKey, request.condition, reading);
    if (broken !== undefined) {
      this.fail(request, broken);
    } else if (isBlindDelete(request) && isBlank(reading)) {
      this.respond(request, { kind: 'nothing', context: reading.context });
    } else {
      // The write replaces what the check saw, or it would only add a sibling to it (protocol.md, rule 17).
      this.write(request, request.context ?? reading.context, deadlineMs);
    }
  }

  private write(request: WriteRequest, context: Context, deadlineMs: number, found?: Reading): void {
    const { key, quorum, write, returnValue } = request;
    const operation = new WriteOperation({
      id: this.step.nextId(),
      key,
      quorum,
      write,
      context,
      found,
      deadlineMs,
      tracedFor: tracedFor(request),
      done: (_, result) => {
        this.settled(request, operation, { does: 'write', key, quorum }, settledAs(result));
        if (operation.mayHaveTwin && !write.keyed) this.twinned.add(request.id);
        if (result.kind === 'failed') this.fail(request, result.failure);
        else if (returnValue) this.readBack(request, result.context, deadlineMs);
        else this.respond(request, { kind: 'written', context: result.context, writeId: write.writeId });
      },
    });
    const start = (finished: () => void) => this.start(operation, { does: 'write', key, quorum }, finished);
    // Replicas rewrite a heavy row for any write, and the lead replies to a context that was cut short with the whole row.
    const { largeKeys } = this.operations;
    const rowBytes = largeKeys.isHeavy(key) || isTruncated(context) ? (largeKeys.bytesOf(key) ?? 0) : 0;
    const bytes = Math.max(bytesOf(request), rowBytes);
    if (bytes <= this.smallBytesMax || this.reserved.has(request.id)) {
      this.smallBytes += bytes;
      start(() => (this.smallBytes -= bytes));
      return;
    }
    const refuse = () => this.fail(request, this.overloaded(found === undefined ? 'none' : 'unknown'));
    this.admission.enter({ bytes, deadlineMs, start, refuse }, this.smallBytes);
  }

  private readBack(request: WriteRequest, atLeast: Context, deadlineMs: number): void {
    this.read(request, atLeast, deadlineMs, (result) => {
      // The write itself succeeded; if its read-back did not, say what is known of the write.
      if (result.kind === 'read') this.respond(request, result);
      else this.respond(request, { kind: 'written', context: atLeast, writeId: request.write.writeId });
    });
  }

  private read(
    request: ClientRequest,
    atLeast: Context | undefined,
    deadlineMs: number,
    done: (result: ReadOperationResult) => void,
  ): void {
    this.operations.hedges.earn();
    const read = { request, atLeast, deadlineMs, done };
    const bytes = this.operations.largeKeys.bytesOf(request.key);
    if (bytes === undefined) this.startRead(read, undefined, undefined);
    else this.admitRead(read, bytes);
  }

  private admitRead(read: Read, bytes: number): void {
    const { request, deadlineMs, done } = read;
    const start = (finished: (() => void) | undefined) => this.startRead(read, bytes, finished);
    const refuse = () => done?.({ kind: 'failed', failure: this.overloaded(undefined) });
    if (this.reserved.has(request.id) && this.step.nowMs < deadlineMs) start(undefined);
    else
      this.admission.enter(
        { bytes, deadlineMs, start, refuse },
        this.smallBytes + (this.limits.responses?.bytes ?? 0),
      );
  }

  /** `bytes`: what is reserved for a large row. */
  private startRead(read: Read, bytes: number | undefined, finished: (() => void) | undefined): void {
    const { request, atLeast, deadlineMs, done } = read;
    const { key, quorum } = request;
    const subject = { does: 'read' as const, key, quorum };
    let isAnswered = done === undefined;
    const operation: ReadOperation = new ReadOperation({
      id: this.step.nextId(),
      key,
      quorum,
      atMs: request.kind === 'get' ? request.atMs : request.write.writtenAtMs,
      atLeast,
      deadlineMs,
      isInternal: request.isOwn,
      tracedFor: isAnswered ? undefined : tracedFor(request),
      // With room to grow, or a read of a key that is being written might never catch up with it.
      allowance: bytes === undefined ? undefined : 2 * bytes,
      done: (_, result) => {
        if (done === undefined) return;
        isAnswered = true;
        if (bytes !== undefined && result.kind === 'read') this.correct(key, bytes, operation.stateBytes);
        this.settled(request, operation, subject, settledAs(result));
        done(result);
      },
      onOversize: (larger) => {
        this.operations.largeKeys.learn(key, larger);
        if (!isAnswered) this.settled(request, operation, subject, 'oversize');
        this.admitRead(isAnswered ? { ...read, done: undefined } : read, larger);
      },
    });
    this.start(operation, subject, finished);
  }

  /** A row is a little larger than the state in it, so only a clear difference counts. */
  private correct(key: FullKey, expected: number, stateBytes: number): void {
    if (stateBytes > expected) this.operations.largeKeys.learn(key, stateBytes);
    else if (stateBytes < expected / 2) this.operations.largeKeys.forget(key);
  }

  private start(operation: Operation, subject: Subject, finished: (() => void) | undefined): void {
    if (operation.tracedFor !== undefined) {
      const account = this.operations.account(operation, subject);
      this.operations.tell(operation, { step: 'begun', operation: operation.id, account });
    }
    this.operations.begin(operation, finished);
  }

  /** Before the client hears of it: how it came about, if anybody is to know. */
  private settled(request: ClientRequest, operation: Operation, subject: Subject, as: Settled): void {
    if (operation.tracedFor !== undefined)
      this.operations.tell(operation, { step: 'settled', operation: operation.id, as });
    const isFailed = as !== 'met' && as !== 'gaveWay' && as !== 'oversize';
    if (!isFailed && request.isExplained !== true) return;
    const before = this.accounts.get(request.id) ?? [];
    this.accounts.set(request.id, [...before, this.operations.account(operation, subject)]);
  }

  private fail(request: ClientRequest, failure: Failure): void {
    this.respond(request, { kind: 'failed', failure });
  }

  private respond({ id }: ClientRequest, answer: ClientAnswer): void {
    this.answering.delete(id);
    this.reserved.delete(id);
    const accounts = this.accounts.get(id);
    this.accounts.delete(id);
    const whole = accounts === undefined ? answer : { ...answer, accounts };
    this.step.respond(id, this.twinned.delete(id) ? { ...whole, mayHaveTwin: true } : whole);
  }
}

function settledAs(result: ReadOperationResult | WriteOperationResult): Settled {
  if (result.kind === 'failed') return result.failure.code;
  return result.kind === 'read' && result.gaveWay ? 'gaveWay' : 'met';
}

function bytesOf({ write, key }: WriteRequest): number {
  return write.body.length + key.length;
}

function tracedFor({ id, isTraced }: ClientRequest): number | undefined {
  return isTraced === true ? id : undefined;
}

/** One that names nothing of what it deletes. */
function isBlindDelete({ context, write }: WriteRequest): boolean {
  return write.deleted && context === undefined;
}

function readsFirst(request: WriteRequest): boolean {
  return request.condition !== undefined || isBlindDelete(request);
}

/**
 * A tombstone may be on one owner alone, from an attempt that failed: whoever deletes the key is promised W copies of its
 * own.
 */
function isBlank({ state }: Reading): boolean {
  return state.siblings.length === 0;
}

/**
 * What the first attempt replaced is not known any more. Where its write is alone, it replaced all else that was read;
 * beside others it names nothing: what it read now includes what was written since, and must survive.
 */
function contextAgain({ state, context }: Reading, writeId: WriteId): Context {
  return state.siblings.every((sibling) => sibling.writeId === writeId) ? context : emptyContext;
}

/** The read before a write failed: nothing was sent that could appear. A timeout would say that something might. */
function unwritten(failure: Failure): Failure {
  if (failure.code === 'timeout') return { ...failure, code: 'quorum_unavailable', outcome: 'none' };
  return 'outcome' in failure ? { ...failure, outcome: 'none' } : failure;
}
