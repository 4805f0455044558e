import { must } from '@circlet/shared/assert.ts';
import { TIMEOUT_MS_MIN } from '@circlet/shared/protocol/limits.ts';
import type { ClientCall } from '../world/call.ts';
import type { HeldContext } from '../checks/key-ledger.ts';
import { valueOf } from '../scenarios/story.ts';
import { ResponseChecks, type Claims } from './response-checks.ts';
import { Calls } from './calls.ts';
import { TokenCheck } from './token-check.ts';
import { describeOptions } from './describe.ts';
import { runBatch } from './batch.ts';
import { Listings } from './listings.ts';
import type { Client, ClientsOptions, Operation } from './operation.ts';
import type { ClientStep } from './plan.ts';
import { elementsOf, withElement } from './set-value.ts';
import { Tally } from './tally.ts';
import { Touches } from './touches.ts';
import { Writes } from './writes.ts';

interface BusyClient extends Client {
  /** Single steps and batches that became due while the client was busy. */
  readonly waiting: (readonly ClientStep[])[];
  isBusy: boolean;
}

/**
 * A client sends one request at a time. Beyond this many queued steps, further ones are dropped, except
 * batches.
 */
const WAITING_MAX = 2;
const SET_BYTES_MAX = 1_000_000;

/** The clients of a plan. They perform its steps, hold contexts, and check every response. */
export class Clients {
  readonly tally: Tally;
  private readonly options: ClientsOptions;
  private readonly clients: readonly BusyClient[];
  private readonly tokens: TokenCheck;
  private readonly calls: Calls;
  private readonly checks: ResponseChecks;
  private readonly writes: Writes;
  private readonly listings: Listings;
  private readonly touches: Touches;
  /** The batches that have not been sent yet. */
  private readonly batches: Map<number | undefined, readonly ClientStep[]>;

  constructor(options: ClientsOptions) {
    this.options = options;
    this.clients = Array.from({ length: options.plan.shape.clients }, (_, i) => ({
      name: `c${i + 1}`,
      held: new Map(),
      waiting: [],
      isBusy: false,
    }));
    const steps = options.plan.steps.filter((step) => step.kind === 'client');
    this.batches = Map.groupBy(steps, ({ batch }) => batch?.id);
    this.tally = new Tally(options.plan.busyMs);
    this.tokens = new TokenCheck(options);
    this.calls = new Calls(options, this.tally);
    this.checks = new ResponseChecks(options);
    this.writes = new Writes(options, this.calls, this.checks, this.tally);
    this.listings = new Listings(options, this.calls, this.checks, this.tally);
    this.touches = new Touches(options, this.calls, this.checks, this.tally);
  }

  /** Performs a step. The first step of a batch sends the whole batch. */
  act(step: ClientStep): void {
    const { batch } = step;
    const steps = batch === undefined ? [step] : this.batches.get(batch.id);
    if (steps === undefined) return;
    if (batch !== undefined) this.batches.delete(batch.id);
    const client = must(this.clients[step.client], 'a client of the plan');
    if (!client.isBusy) this.send(client, steps);
    else if (batch !== undefined || client.waiting.length < WAITING_MAX) client.waiting.push(steps);
  }

  /** Whether no request is in flight and no retry is scheduled. */
  get isIdle(): boolean {
    return this.calls.isIdle;
  }

  /** Sends the steps with the contexts that the client holds now, under one deadline. */
  private send(client: BusyClient, steps: readonly ClientStep[]): void {
    client.isBusy = true;
    const held = new Map(client.held);
    const { time } = this.options.story.world;
    const sentMs = time.nowMs;
    if (steps[0]?.batch !== undefined)
      this.options.narrate(`${client.name} sends a batch of ${steps.length} operations`);
    const act = (step: ClientStep, ended: () => void) => {
      const key = must(this.options.keys[step.key], 'a key of the plan');
      const timeoutMs = Math.floor(step.quorum.timeoutMs - (time.nowMs - sentMs));
      const inTime = { ...step, quorum: { ...step.quorum, timeoutMs } };
      this.begin({ step: inTime, client, key, held: held.get(key), ended });
    };
    runBatch(steps, act, () => {
      client.isBusy = false;
      const next = client.waiting.shift();
      if (next !== undefined) this.send(client, next);
    });
  }

  private begin(operation: Operation): void {
    const { step, held, ended } = operation;
    this.tally.countOperation(step);
    if (step.quorum.timeoutMs < TIMEOUT_MS_MIN) {
      // Nothing is sent, so the write cannot take effect and is not recorded in the ledger.
      this.tally.countResponse('out_of_time');
      this.calls.narrate(operation, `${step.verb} ${step.id}: out_of_time`);
      ended();
    } else if (step.tampered) {
      if (this.tokens.isRefused(operation)) this.tally.countResponse('invalid_context');
      ended();
    } else if (step.verb === 'list') this.listings.begin(operation);
    else if (step.verb === 'touch') this.touches.begin(operation);
    else if (step.verb === 'get') this.get(operation, step.session ? held : undefined);
    else if (step.verb === 'add') this.add(operation);
    else this.writes.begin(operation, this.contextFor(operation), `v${step.id}${'.'.repeat(step.bytes)}`);
  }

  /** Returns the context to send with a write. One in four makes a round trip through its token. */
  private contextFor({ step, key, held }: Operation): HeldContext | undefined {
    if (step.verb === 'blindPut' || step.verb === 'blindDelete') return undefined;
    if (held === undefined) return undefined;
    if (step.id % 4 === 0) return { ...held, context: this.tokens.throughToken(key, held.context) };
    if (step.id % 4 !== 1) return held;
    // As on a busy key, where a write is read before it is known to be single-attempt.
    const writes = held.context.writes.map((seen) => ({ ...seen, singleAttempt: false }));
    return { ...held, context: { ...held.context, writes } };
  }

  private get(operation: Operation, atLeast: HeldContext | undefined): void {
    const { key, client, step } = operation;
    this.read(operation, atLeast, 'get', (call, claims) => {
      if (call.response?.kind === 'read') {
        this.tally.countSuccess(step);
        const held = this.checks.checkRead(
          key,
          call.response.read,
          claims,
          `${client.name}'s get ${step.id}`,
        );
        this.checks.checkReadQuorum(operation, call);
        this.touches.checkRead(operation, call, call.response.read);
        client.held.set(key, held);
      } else if (call.response?.kind === 'failed' && call.response.failure.code === 'stale_replicas') {
        // The session's writes are unreachable, perhaps for good. Half of the clients start a new session.
        if (step.id % 2 === 0) client.held.delete(key);
      }
      operation.ended();
    });
  }

  /** Reads a set, adds an element, and writes the set back with the context of the read. */
  private add(operation: Operation): void {
    const { key, client, step } = operation;
    this.read(operation, undefined, 'get before add', (call, claims) => {
      if (call.response?.kind !== 'read') {
        operation.ended();
        return;
      }
      const { read } = call.response;
      this.checks.checkReadQuorum(operation, call);
      const held = this.checks.checkRead(key, read, claims, `${client.name}'s get ${step.id}`);
      const sets = read.state.siblings
        .filter(({ deleted }) => !deleted)
        .map((s) => elementsOf(valueOf(s, SET_BYTES_MAX)));
      this.writes.begin(operation, held, withElement(sets, step.id));
    });
  }

  private read(
    operation: Operation,
    atLeast: HeldContext | undefined,
    verb: string,
    done: (call: ClientCall, claims: Claims) => void,
  ): void {
    const { key, step } = operation;
    const via = this.calls.coordinator(step, 0);
    const claims = this.checks.claimsFor(operation, atLeast);
    const requestOptions = {
      ...this.calls.optionsFor(operation),
      ...(atLeast && { context: atLeast.context }),
    };
    const seen = atLeast === undefined ? '' : ' at least as new as its context';
    this.calls.narrate(
      operation,
      `${verb} ${key.name} through ${via}${describeOptions(requestOptions)}${seen}`,
    );
    this.calls.sendAndWait(
      operation,
      via,
      (onResponse) => this.options.story.get(via, { ...requestOptions, onResponse }),
      (call) => done(call, claims),
    );
  }
}
