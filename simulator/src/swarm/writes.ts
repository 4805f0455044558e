import type { Failure, ReadResult } from '@circlet/coordinator/core/client.ts';
import type { CoordinatorResponse } from '@circlet/coordinator/core/responses.ts';
import { must } from '@circlet/shared/assert.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { ClientCall } from '../world/call.ts';
import type { HeldContext, KeyLedger, WriteRecord } from '../checks/key-ledger.ts';
import type { RequestOptions } from '../scenarios/story.ts';
import type { ResponseChecks, ClaimingWrite } from './response-checks.ts';
import type { Calls } from './calls.ts';
import { DerivedExpiries } from './derived-expiries.ts';
import { describeOptions } from './describe.ts';
import type { ClientsOptions, Operation } from './operation.ts';
import type { ClientStep } from './plan.ts';
import type { Tally } from './tally.ts';

type Writer = Required<Pick<RequestOptions, 'idempotencyKey' | 'sequence'>>;

interface WriteInFlight extends ClaimingWrite {
  readonly requestOptions: RequestOptions;
  /** The attempt number, from 0. Only the first attempt's condition is checked. */
  readonly attempt: number;
  /** The coordinator's ring when the request was sent. */
  readonly ring: Ring | undefined;
  readonly retry: (attempt: number) => void;
}

/** Retry delays: immediately, or late enough for other clients to write in between. */
const RETRY_MS = [0, 0, 300, 3_000];
/** The attempt number for repeating a write that was already acknowledged. */
const REPEAT = 100;
/** Covers the error in a coordinator's estimate of the lead's clock, and the delay of a slow coordinator. */
const DEADLINE_SLACK_MS = 12_000;

/** Performs the clients' writes with their retries and repeats, and records every attempt in the ledger. */
export class Writes {
  private readonly options: ClientsOptions;
  private readonly calls: Calls;
  private readonly checks: ResponseChecks;
  private readonly tally: Tally;
  private readonly expiries: DerivedExpiries;
  /**
   * Writes whose context comes from the coordinator's own read, and is learned from the `lead` message.
   * Entries stay, because a frozen coordinator may still send an abandoned attempt, with another context.
   */
  private readonly open = new Map<string, { readonly record: WriteRecord; readonly ledger: KeyLedger }>();

  /** The last successful sequenced write, by client and key. */
  private readonly writers = new Map<string, Writer>();

  constructor(options: ClientsOptions, calls: Calls, checks: ResponseChecks, tally: Tally) {
    this.options = options;
    this.calls = calls;
    this.checks = checks;
    this.tally = tally;
    this.expiries = new DerivedExpiries(options);
    const resolve = (message: Message) => {
      if (message.kind !== 'lead') return false;
      const open = this.open.get(message.writeId);
      open?.ledger.resolve(open.record, message.context);
      return false;
    };
    const { world } = options.story;
    world.tap({ from: world.coordinators, kind: 'lead', where: resolve }, 'watch');
  }

  begin(planned: Operation, sent: HeldContext | undefined, value: string): void {
    const operation = { ...planned, step: acceptable(planned.step, sent) };
    const { step, key } = operation;
    const isDelete = step.verb === 'delete' || step.verb === 'blindDelete';
    const requestOptions: RequestOptions = {
      ...this.calls.optionsFor(operation),
      ...(sent && { context: sent.context }),
      ...((step.retries > 0 || step.batch?.isKeyed === true) && { idempotencyKey: `i${step.id}` }),
      ...(step.retries > 0 && step.isSequenced === true && this.nextOf(operation)),
      ...(step.condition === 'outdated' && { condition: { kind: 'matches', etags: ['"outdated"'] } }),
      ...(step.condition === 'exists' && { condition: { kind: 'matches', etags: ['*'] } }),
      ...(step.ttlSeconds !== undefined && !isDelete && { ttlSeconds: step.ttlSeconds }),
      ...(step.keepsTtl === true && !isDelete && { keepsTtl: true }),
      ...(step.isLww === true && { isLww: true }),
      returnValue: step.returnValue,
    };
    const readsFirst = sent === undefined && (isDelete || step.isLww === true);
    this.tally.countWrite(step);
    if (step.isLww === true || step.keepsTtl === true) this.expiries.follow(key);
    const attempt = (n: number) => {
      const via = this.calls.coordinator(step, n);
      const verb = isDelete ? 'delete' : 'put';
      const how = n > 0 ? `, again (${n})` : '';
      this.calls.narrate(
        operation,
        `${verb} ${key.name} as w${step.id}${sent ? ' with a context' : ''} through ${via}${describeOptions(requestOptions)}${how}`,
      );
      const claims = this.checks.claimsFor(operation, undefined);
      let record: WriteRecord | undefined;
      const { world } = this.options.story;
      const ring = world.isRunning(via) ? world.coordinator(via).ring : undefined;
      const send = (onResponse: (call: ClientCall) => void) => {
        const { story } = this.options;
        const call = isDelete
          ? story.remove(via, { ...requestOptions, onResponse })
          : story.put(via, value, { ...requestOptions, onResponse });
        if (call.request.kind !== 'write') throw new Error('a write call has a write request');
        const { writeId, check, writtenAtMs, packedTtl } = call.request.write;
        const isFrozen = story.world.isFrozen(via);
        const deadlineMs = isFrozen
          ? Number.POSITIVE_INFINITY
          : call.sentMs + step.quorum.timeoutMs + DEADLINE_SLACK_MS;
        const { ledger } = key;
        record = ledger.attempt({
          writeId,
          name: `w${step.id}`,
          deleted: isDelete,
          isElement: step.verb === 'add',
          check,
          sent,
          readsFirst,
          deadlineMs,
          ...(packedTtl !== undefined && { expiresMs: writtenAtMs + packedTtl * 1000 }),
        });
        if (readsFirst) this.open.set(writeId, { record, ledger });
        return call;
      };
      this.calls.sendAndWait(operation, via, send, (call) => {
        const recorded = must(record, 'the attempt was recorded');
        this.onAttemptDone(
          { ...operation, requestOptions, attempt: n, record: recorded, sent, claims, ring, retry: attempt },
          call,
        );
      });
    };
    attempt(0);
  }

  /**
   * Returns the next sequence number of the client's writer for this key. Like the client library, it keeps
   * the writer only if the write succeeds, so that the numbers have no gaps.
   */
  private nextOf({ client, key, step }: Operation): Writer {
    const last = this.writers.get(`${client.name} ${key.name}`);
    this.writers.delete(`${client.name} ${key.name}`);
    return { idempotencyKey: last?.idempotencyKey ?? `i${step.id}`, sequence: (last?.sequence ?? 0) + 1 };
  }

  private onAttemptDone(write: WriteInFlight, call: ClientCall): void {
    const { key, record, step, attempt } = write;
    const { ledger } = key;
    const { response } = call;
    const isRepeat = attempt >= REPEAT;
    const atMs = call.respondedMs ?? this.options.story.world.nowMs;
    if (response?.kind === 'written' || response?.kind === 'read') {
      this.onSuccess(write, call, response, atMs);
      return;
    }
    if (response?.kind === 'nothing') {
      this.checks.checkReadQuorum(write, call);
      if (!isRepeat) this.tally.countSuccess(step);
      this.checks.checkNothingDeleted(write);
    }
    if (
      response?.kind === 'failed' &&
      response.failure.code === 'timeout' &&
      response.failure.outcome === 'none'
    )
      this.options.blame('I12', `${record.name} timed out with outcome "none"`);
    if (response?.kind === 'failed') this.checks.checkRefusal(write, response.failure.code);
    ledger.conclude(record, response === undefined ? 'unknown' : outcomeOf(response), atMs);
    if (response?.kind === 'failed' && response.failure.code === 'idempotency_mismatch')
      this.options.blame('I12', `${record.name} got idempotency_mismatch for an identical retry`);
    if (response?.kind === 'failed' && response.failure.code === 'sequence_passed' && !isRepeat)
      this.options.blame(
        'I12',
        `${record.name} got sequence_passed, although it has its writer's highest number`,
      );
    // The session's writes are unreachable, perhaps for good. Half of the clients start a new session.
    if (response?.kind === 'failed' && response.failure.code === 'stale_replicas' && step.id % 2 === 0)
      write.client.held.delete(key);
    if (isRepeat) return;
    const isRefused = response !== undefined && isFinal(response);
    if (isRefused) this.tally.countRefused(step);
    const isOver = response?.kind === 'nothing' || isRefused;
    if (isOver || attempt >= step.retries) write.ended();
    else this.calls.later(RETRY_MS[step.id % 4] ?? 0, () => write.retry(attempt + 1));
  }

  private onSuccess(
    write: WriteInFlight,
    call: ClientCall,
    response: Extract<CoordinatorResponse, { readonly kind: 'written' | 'read' }>,
    atMs: number,
  ): void {
    const { key, client, record, sent, step, attempt } = write;
    const isRepeat = attempt >= REPEAT;
    if (!isRepeat) this.tally.countWritten(step);
    this.recordAcknowledged(write, call, atMs);
    const held =
      response.kind === 'written'
        ? key.ledger.afterPut(record, response.context, sent)
        : this.readBack(write, response.read);
    if (isRepeat) return;
    client.held.set(key, held);
    const { idempotencyKey = '', sequence } = write.requestOptions;
    if (sequence !== undefined) this.writers.set(`${client.name} ${key.name}`, { idempotencyKey, sequence });
    const { repeatMs } = step;
    if (repeatMs !== undefined) this.calls.later(repeatMs, () => write.retry(REPEAT));
    write.ended();
  }

  private readBack({ key, client, claims, record, step }: WriteInFlight, reading: ReadResult): HeldContext {
    const held = this.checks.checkRead(key, reading, claims, `${client.name}'s put ${step.id}`);
    if (!held.seen.has(record.index))
      this.options.blame('I5', `${record.name} is missing from the value that it returned`);
    return held;
  }

  private recordAcknowledged(write: WriteInFlight, call: ClientCall, atMs: number): void {
    const { key, record } = write;
    if (write.attempt === 0) this.checks.checkCondition(write);
    const { watch } = this.options;
    const { quorum } = call.request;
    const now = must(call.ring, 'the coordinator has a topology');
    const rings = write.ring === undefined || write.ring === now ? [now] : [write.ring, now];
    const { topology, resize } = must(watch.topologies.newest, 'the cluster has a topology');
    const under = (replicas: number) => watch.resizes.guaranteeOf(quorum, rings, replicas);
    const { owners, copies } = under(topology.replicas);
    watch.losses.discountReplaced(key.key, record, now);
    key.ledger.conclude(record, 'ok', atMs, owners, copies, resize && under(resize.replicas));
    watch.placement.checkAcknowledged(key.key, record, quorum, call.sentMs, rings);
  }
}

/** Without a context, the API refuses a condition, and an Idempotency-Key on a delete. This removes them. */
function acceptable(planned: ClientStep, sent: HeldContext | undefined): ClientStep {
  if (sent !== undefined) return planned;
  const step = { ...planned, condition: undefined };
  if (step.verb !== 'delete' && step.verb !== 'blindDelete') return step;
  const { batch, ...rest } = step;
  return { ...rest, retries: 0, repeatMs: undefined, ...(batch && { batch: { ...batch, isKeyed: false } }) };
}

/** Returns the outcome of an unsuccessful write. Any 4xx means that it did not happen. */
function outcomeOf(response: CoordinatorResponse): 'none' | 'unknown' {
  if (response.kind === 'nothing') return 'none';
  if (response.kind !== 'failed') return 'unknown';
  return 'outcome' in response.failure ? (response.failure.outcome ?? 'unknown') : 'none';
}

/** Returns whether a retry would get the same failure. */
function isFinal(response: CoordinatorResponse): boolean {
  const codes: readonly Failure['code'][] = [
    'precondition_failed',
    'too_many_siblings',
    'history_full',
    'idempotency_mismatch',
  ];
  return response.kind === 'failed' && codes.includes(response.failure.code);
}
