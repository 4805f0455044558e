import { must } from '@circlet/shared/assert.ts';
import { TIMEOUT_MS_MIN } from '@circlet/shared/protocol/limits.ts';
import type { ClientCall } from '../world/call.ts';
import type { HeldContext } from '../checks/key-ledger.ts';
import { valueOf } from '../scenarios/story.ts';
import { AnswerChecks, type Claims } from './answer-checks.ts';
import { Calls } from './calls.ts';
import { TokenCheck } from './token-check.ts';
import { howAsked } from './in-words.ts';
import { inLanes } from './lanes.ts';
import { Listings } from './listings.ts';
import type { Client, ClientsOptions, Operation } from './operation.ts';
import type { ClientStep } from './plan.ts';
import { elementsOf, withElement } from './set-value.ts';
import { Tally } from './tally.ts';
import { Writes } from './writes.ts';

interface BusyClient extends Client {
  /** What was to be sent, alone or as a batch, while something else was under way. */
  readonly waiting: (readonly ClientStep[])[];
  isBusy: boolean;
}

/** A client does one thing after the other; what piles up behind a slow one is not done at all, but for batches. */
const WAITING_MAX = 2;
const SET_BYTES_MAX = 1_000_000;

/** The clients of a plan: they do its steps, hold contexts, and check all that they are told. */
export class Clients {
  readonly tally: Tally;
  private readonly options: ClientsOptions;
  private readonly clients: readonly BusyClient[];
  private readonly tokens: TokenCheck;
  private readonly calls: Calls;
  private readonly checks: AnswerChecks;
  private readonly writes: Writes;
  private readonly listings: Listings;
  /** Those that were not sent yet. */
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
    this.checks = new AnswerChecks(options);
    this.writes = new Writes(options, this.calls, this.checks, this.tally);
    this.listings = new Listings(options, this.calls, this.checks, this.tally);
  }

  /** The first step of a batch brings all others. */
  act(step: ClientStep): void {
    const { batch } = step;
    const steps = batch === undefined ? [step] : this.batches.get(batch.id);
    if (steps === undefined) return;
    if (batch !== undefined) this.batches.delete(batch.id);
    const client = must(this.clients[step.client], 'a client of the plan');
    if (!client.isBusy) this.send(client, steps);
    else if (batch !== undefined || client.waiting.length < WAITING_MAX) client.waiting.push(steps);
  }

  /** Nobody waits for an answer or for the time to ask again. */
  get isIdle(): boolean {
    return this.calls.isIdle;
  }

  /** All of it has the contexts that the client holds now, and one deadline. */
  private send(client: BusyClient, steps: readonly ClientStep[]): void {
    client.isBusy = true;
    const held = new Map(client.held);
    const { time } = this.options.story.world;
    const sentMs = time.nowMs;
    if (steps[0]?.batch !== undefined)
      this.options.tell(`${client.name} sends a batch of ${steps.length} operations`);
    const act = (step: ClientStep, ended: () => void) => {
      const key = must(this.options.keys[step.key], 'a key of the plan');
      const timeoutMs = Math.floor(step.quorum.timeoutMs - (time.nowMs - sentMs));
      const inTime = { ...step, quorum: { ...step.quorum, timeoutMs } };
      this.begin({ step: inTime, client, key, held: held.get(key), ended });
    };
    inLanes(steps, act, () => {
      client.isBusy = false;
      const next = client.waiting.shift();
      if (next !== undefined) this.send(client, next);
    });
  }

  private begin(operation: Operation): void {
    const { step, held, ended } = operation;
    this.tally.began(step);
    if (step.quorum.timeoutMs < TIMEOUT_MS_MIN) {
      // Nothing is sent, so nothing of it can come to be: the ledger does not even hear of such a write.
      this.tally.answer('out_of_time');
      this.calls.tell(operation, `${step.verb} ${step.id}: out_of_time`);
      ended();
    } else if (step.tampered) {
      if (this.tokens.isRefused(operation)) this.tally.answer('invalid_context');
      ended();
    } else if (step.verb === 'list') this.listings.begin(operation);
    else if (step.verb === 'get') this.get(operation, step.session ? held : undefined);
    else if (step.verb === 'add') this.add(operation);
    else this.writes.begin(operation, this.contextFor(operation), `v${step.id}${'.'.repeat(step.bytes)}`);
  }

  /** What a client sends with a write: what it holds, now and then through the token that it really holds. */
  private contextFor({ step, key, held }: Operation): HeldContext | undefined {
    if (step.verb === 'blindPut' || step.verb === 'blindDelete') return undefined;
    if (held === undefined) return undefined;
    if (step.id % 4 === 0) return { ...held, context: this.tokens.throughToken(key, held.context) };
    if (step.id % 4 !== 1) return held;
    // As on a busy key, where writes are read before they are known to be sole.
    const writes = held.context.writes.map((seen) => ({ ...seen, singleAttempt: false }));
    return { ...held, context: { ...held.context, writes } };
  }

  private get(operation: Operation, atLeast: HeldContext | undefined): void {
    const { key, client, step } = operation;
    this.read(operation, atLeast, 'get', (call, claims) => {
      if (call.response?.kind === 'read') {
        this.tally.success(step);
        const held = this.checks.reading(key, call.response.read, claims, `${client.name}'s get ${step.id}`);
        this.checks.vouchers(operation, call);
        client.held.set(key, held);
      } else if (call.response?.kind === 'failed' && call.response.failure.code === 'stale_replicas') {
        // What it has seen is out of reach, for now or for ever: half of the clients begin anew.
        if (step.id % 2 === 0) client.held.delete(key);
      }
      operation.ended();
    });
  }

  /** Reads a set, adds an element, writes it back with what was read. */
  private add(operation: Operation): void {
    const { key, client, step } = operation;
    this.read(operation, undefined, 'get before add', (call, claims) => {
      if (call.response?.kind !== 'read') {
        operation.ended();
        return;
      }
      const { read } = call.response;
      this.checks.vouchers(operation, call);
      const held = this.checks.reading(key, read, claims, `${client.name}'s get ${step.id}`);
      const sets = read.state.siblings
        .filter(({ deleted }) => !deleted)
        .map((s) => elementsOf(valueOf(s, SET_BYTES_MAX)));
      this.writes.begin(operation, held, withElement(sets, step.id));
    });
  }

  private read(
    operation: Operation,
    atLeast: HeldContext | undefined,
    what: string,
    done: (call: ClientCall, claims: Claims) => void,
  ): void {
    const { key, step } = operation;
    const via = this.calls.coordinator(step, 0);
    const claims = this.checks.claimsFor(operation, atLeast);
    const asking = { ...this.calls.asking(operation), ...(atLeast && { context: atLeast.context }) };
    const seen = atLeast === undefined ? '' : ' at least as new as its context';
    this.calls.tell(operation, `${what} ${key.name} through ${via}${howAsked(asking)}${seen}`);
    this.calls.patiently(
      operation,
      via,
      (onResponse) => this.options.story.get(via, { ...asking, onResponse }),
      (call) => done(call, claims),
    );
  }
}
