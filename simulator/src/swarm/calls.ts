import { WINDOW_BYTES } from '@circlet/coordinator/core/rpc/admission.ts';
import { must } from '@circlet/shared/assert.ts';
import type { ClientCall } from '../world/call.ts';
import type { RequestOptions } from '../scenarios/story.ts';
import { nameOf } from './in-words.ts';
import { mustSucceed } from './must-succeed.ts';
import type { ClientsOptions, Operation } from './operation.ts';
import { type ClientStep, hasRoomForHints, type Plan } from './plan.ts';
import type { Tally } from './tally.ts';

/** A client gives up when there can be no answer any more. */
const PATIENCE_MS = 200;
/** No machine throws, and no key has as many closed writes. */
const NEVER_SAID = /^(?:internal|history_full)/;
/** More than ever are under way. */
const MANY_REQUESTS = 1_000;

/** Calls to coordinators and the patience of those who make them: each is answered in time, and refused for a reason. */
export class Calls {
  private readonly options: ClientsOptions;
  private readonly tally: Tally;
  private underWay = 0;
  private planned = 0;

  constructor(options: ClientsOptions, tally: Tally) {
    this.options = options;
    this.tally = tally;
  }

  /** Nobody waits for an answer or for the time to ask again. */
  get isIdle(): boolean {
    return this.underWay === 0 && this.planned === 0;
  }

  later(ms: number, act: () => void): void {
    this.planned++;
    this.options.story.world.time.after(ms, () => {
      this.planned--;
      act();
    });
  }

  /** A retry goes through the next one. */
  coordinator({ via }: ClientStep, attempt: number): string {
    const { coordinators } = this.options.story.world;
    return must(coordinators[(via + attempt) % coordinators.length], 'there is a coordinator');
  }

  asking({ key, step }: Operation): RequestOptions {
    return { key: key.key, ...step.quorum };
  }

  tell({ client }: Operation, what: string): void {
    this.options.tell(`${client.name} ${what}`);
  }

  /** Waits for the answer as long as there can be one, and says what came of it. */
  patiently(
    operation: Operation,
    via: string,
    ask: (answered: (call: ClientCall) => void) => ClientCall,
    done: (call: ClientCall) => void,
  ): void {
    const { world } = this.options.story;
    const { step } = operation;
    let isOver = false;
    const over = (call: ClientCall) => {
      if (isOver) return;
      isOver = true;
      this.underWay--;
      this.check(operation, call);
      done(call);
    };
    // An answer that comes before `ask` has returned would find no call to speak of.
    const answered = (call: ClientCall) => world.time.after(0, () => over(call));
    this.underWay++;
    const call = ask(answered);
    world.time.after(step.quorum.timeoutMs + PATIENCE_MS, () => {
      if (isOver) return;
      if (
        !this.options.faults.isDisturbedSince(via, call.sentMs) &&
        world.isRunning(via) &&
        !world.isFrozen(via)
      )
        this.options.blame('liveness', `${via} never answered ${step.verb} ${step.id}`);
      over(call);
    });
  }

  private check(operation: Operation, call: ClientCall): void {
    const { client, step, key } = operation;
    const { blame, plan } = this.options;
    const said = nameOf(call.response);
    this.tally.answer(said);
    const { shape } = plan;
    if (
      said.startsWith('overloaded') &&
      shape.requestsMax > MANY_REQUESTS &&
      hasRoomForHints(shape) &&
      !canFillWindow(plan)
    )
      blame('liveness', `${call.coordinator} is overloaded by ${this.underWay + 1} requests`);
    if (NEVER_SAID.test(said)) blame('sound', `${key.name}: ${step.verb} ${step.id}: "${said}"`);
    if (mustSucceed({ ...this.options, key, step, call }))
      blame(
        'liveness',
        `${key.name}: ${client.name}'s ${step.verb} ${step.id} came to "${said}" in a calm cluster`,
      );
    this.tell(operation, `${step.verb} ${step.id}: ${said}`);
  }
}

/** Large transfers whose messages are lost stay in the coordinator's window until they time out, and those behind them get a 429. */
function canFillWindow({ steps }: Plan): boolean {
  return steps.reduce((sum, step) => sum + (step.kind === 'client' ? step.bytes : 0), 0) > WINDOW_BYTES;
}
