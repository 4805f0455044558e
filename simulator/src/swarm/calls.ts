import { LARGE_BYTES_MAX, RUNNING_PER_KEY } from '@circlet/coordinator/core/admission/dispatcher.ts';
import { must } from '@circlet/shared/assert.ts';
import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import { ownersIn } from '../checks/topologies.ts';
import type { ClientCall } from '../world/call.ts';
import type { RequestOptions } from '../scenarios/story.ts';
import { responseName } from './describe.ts';
import { hasManyRequests, isShortOfReplicas, mustSucceed } from './must-succeed.ts';
import type { ClientsOptions, Operation, PlanKey } from './operation.ts';
import { type ClientStep, hasRoomForHints, type Plan } from './plan.ts';
import type { Tally } from './tally.ts';

/** How long a client waits beyond the request's timeout before it gives up. */
const GRACE_MS = 200;
/** For how long a coordinator that was frozen may respond with 429, once it runs again. */
const BACKLOG_MS = 100;
/** Failures that no run may produce: no state machine throws, and no key has that many superseded writes. */
const IMPOSSIBLE_RESULTS = /^(?:internal|history_full)/;

/**
 * Sends client requests to coordinators, and checks that each gets a response in time and fails only for a
 * valid reason.
 */
export class Calls {
  private readonly options: ClientsOptions;
  private readonly tally: Tally;
  private readonly inFlight = new Set<ClientCall>();
  private planned = 0;

  constructor(options: ClientsOptions, tally: Tally) {
    this.options = options;
    this.tally = tally;
  }

  /** Whether no request is in flight and no retry is scheduled. */
  get isIdle(): boolean {
    return this.inFlight.size === 0 && this.planned === 0;
  }

  later(ms: number, act: () => void): void {
    this.planned++;
    this.options.story.world.time.after(ms, () => {
      this.planned--;
      act();
    });
  }

  /** Returns the coordinator for an attempt. Each retry uses the next one. */
  coordinator({ via }: ClientStep, attempt: number): string {
    const { coordinators } = this.options.story.world;
    return must(coordinators[(via + attempt) % coordinators.length], 'there is a coordinator');
  }

  optionsFor({ key, step }: Operation): RequestOptions {
    return { key: key.key, ...step.quorum };
  }

  narrate({ client }: Operation, line: string): void {
    this.options.narrate(`${client.name} ${line}`);
  }

  /** Sends a request and calls `done` when the response arrives or the client gives up. */
  sendAndWait(
    operation: Operation,
    via: string,
    send: (onResponse: (call: ClientCall) => void) => ClientCall,
    done: (call: ClientCall) => void,
  ): void {
    const { world } = this.options.story;
    const { step } = operation;
    let isFinished = false;
    const finish = (call: ClientCall) => {
      if (isFinished) return;
      isFinished = true;
      this.inFlight.delete(call);
      this.check(operation, call);
      done(call);
    };
    // Deferred, because a response can arrive before `send` has returned the call.
    const onResponse = (call: ClientCall) => world.time.after(0, () => finish(call));
    const call = send(onResponse);
    this.inFlight.add(call);
    world.time.after(step.quorum.timeoutMs + GRACE_MS, () => {
      if (isFinished) return;
      if (
        !this.options.faults.isDisturbedSince(via, call.sentMs) &&
        world.isRunning(via) &&
        !world.isFrozen(via)
      )
        this.options.blame('liveness', `${via} never responded to ${step.verb} ${step.id}`);
      finish(call);
    });
  }

  private check(operation: Operation, call: ClientCall): void {
    const { client, step, key } = operation;
    const { blame } = this.options;
    const result = responseName(call.response);
    this.tally.countResponse(result);
    if (result.startsWith('overloaded')) {
      const excuse = this.excuseForOverload(key, call);
      if (excuse !== undefined) this.tally.countResponse(`429 excused: ${excuse}`);
      else
        blame(
          'liveness',
          `${call.coordinator} reported overload with only ${this.inFlight.size + 1} requests`,
        );
    }
    if (IMPOSSIBLE_RESULTS.test(result)) blame('sound', `${key.name}: ${step.verb} ${step.id}: "${result}"`);
    const isRequired = (): boolean => mustSucceed({ ...this.options, key, step, call });
    const { isAnyoneFilling, newest } = this.options.watch.topologies;
    if (isAnyoneFilling && isRequired())
      this.tally.countResponse(`required during a ${newest?.isMoving === true ? 'move' : 'refill'}`);
    if (isShortOfReplicas(call) && isRequired())
      blame(
        'liveness',
        `${key.name}: ${client.name}'s ${step.verb} ${step.id} failed with "${result}" in a calm cluster`,
      );
    this.narrate(operation, `${step.verb} ${step.id}: ${result}`);
  }

  /** Returns the first reason for which a user would accept a 429. A campaign prints how often each was needed. */
  private excuseForOverload(
    { key }: PlanKey,
    { request, coordinator, ring, sentMs }: ClientCall,
  ): string | undefined {
    const { queued, plan, faults, story } = this.options;
    if (!hasManyRequests(plan.shape)) return 'few places';
    const owners = ring === undefined ? [] : ownersIn(ring, key);
    const work = request.kind === 'get' ? 'read' : 'write';
    // Even a few clients can fill a window (rule 58): with copies that they do not wait for, or with requests that are lost.
    if (owners.some((owner) => queued.hadQueue(coordinator, owner, work, sentMs)))
      return 'a queue at an owner';
    // While owners are absent, the writes of a key wait for them, and keep its places (rules 44 and 58).
    const ahead = [...this.inFlight].filter(
      (other) =>
        other.coordinator === coordinator &&
        other.sentMs <= sentMs &&
        other.request.kind !== 'get' &&
        equalBytes(other.request.key, key),
    );
    if (work === 'write' && ahead.length >= RUNNING_PER_KEY.write) return 'a key at its limit';
    // A coordinator that was frozen finds all the requests of that time at once, also those whose clients have given up.
    if (faults.hasThawedSince(coordinator, Math.min(sentMs, story.world.nowMs - BACKLOG_MS)))
      return 'the backlog of a frozen coordinator';
    if (work === 'write' && !hasRoomForHints(plan.shape)) return 'little room for hints';
    return canFillWindow(plan) ? 'large values' : undefined;
  }
}

/**
 * Returns whether large values can fill the coordinator's limit. Those with lost messages hold it until
 * they time out, and later ones get a 429. So can the siblings of one key, if every client reads them at once.
 */
function canFillWindow({ steps, shape }: Plan): boolean {
  const writes = steps.filter((step) => step.kind === 'client');
  const byKey = [...Map.groupBy(writes, ({ key }) => key).values()];
  return (
    bytesOf(writes) > LARGE_BYTES_MAX || byKey.some((some) => bytesOf(some) * shape.clients > LARGE_BYTES_MAX)
  );
}

const bytesOf = (writes: readonly { readonly bytes: number }[]): number =>
  writes.reduce((sum, { bytes }) => sum + bytes, 0);
