import { type Answer, type Attempt, describeAnswer, type History, type Written } from './history.ts';
import type { Command } from './model.ts';

/**
 * Turns the history of an atomic key into the input of the linearizability check. A client may make several
 * attempts at one operation, but the operation takes effect at most once. So the check needs what the
 * attempts prove together.
 *
 * Suppose that a client sends a put at tick 1, gets no response, retries at tick 5, and is acknowledged at
 * tick 7. Either attempt may have applied the put. The two therefore become one **obligation**: a
 * linearization must apply the put once, between ticks 1 and 7. If the retry had got no response either, the
 * put would be **optional**: a linearization may apply it at any time after tick 1, or never. A get that is
 * sent at tick 2 and answered at tick 3 is an obligation too, which requires that the key had the returned
 * value at some point between the two.
 */

/** A write that may have taken effect, once, in any of its attempts. */
export interface Write {
  readonly name: string;
  readonly command: Command;
  /** When the first of those attempts was sent. */
  readonly sent: number;
  /** The wall times of those attempts. */
  readonly wallsMs: readonly number[];
  /** Its refused attempts. They precede the write, because a later attempt would get the write's receipt. */
  readonly refusals: readonly Obligation[];
}

/** An answer that a linearization must explain at some point between `sent` and `answered`. */
export interface Obligation {
  readonly name: string;
  readonly command: Command | undefined;
  readonly answer: Answer;
  readonly sent: number;
  readonly answered: number;
  readonly wallMs: number;
  /** Set if the answer acknowledges a change. All other answers only observe the key. */
  readonly write?: Write;
}

export interface Obligations {
  /** In the order of `sent`. */
  readonly required: readonly Obligation[];
  /** The writes of unknown outcome, which a linearization may include or leave out. */
  readonly optional: readonly Write[];
  /** Describes a retry that was acknowledged with another result than the first acknowledgement. */
  readonly mismatch: string | undefined;
}

/** Reduces the attempts of each operation to what they prove. */
export function obligationsOf({ operations, rounds }: History): Obligations {
  const required: Obligation[] = [];
  const optional: Write[] = [];
  let mismatch: string | undefined;
  for (const { name, command, attempts } of operations) {
    const answers = attempts.flatMap(({ tick, wallMs, response }): Obligation[] =>
      response === undefined
        ? []
        : [{ name, command, answer: response.answer, sent: tick, answered: response.tick, wallMs }],
    );
    const observations = answers.filter(({ answer }) => OBSERVING.has(answer.kind));
    const acks = answers.filter(isAck).toSorted((a, b) => a.answered - b.answered);
    const [ack] = acks;
    const final = observations.find(isFinalRefusal);
    if (final !== undefined) {
      // Any attempt may have caused the refusal that the others repeat.
      const sent = Math.min(...attempts.map(({ tick }) => tick));
      const wallMs = Math.min(...attempts.map((attempt) => attempt.wallMs));
      required.push(...observations.map((each) => (isFinalRefusal(each) ? { ...each, sent, wallMs } : each)));
      if (ack !== undefined)
        mismatch ??= `${name} was ${describeAnswer(ack.answer)}, and also refused for good`;
      continue;
    }
    required.push(...observations);
    const effective = attempts.filter((attempt) => mayApply(attempt, ack));
    const [first] = effective;
    if (command === undefined || first === undefined) continue;
    const wallsMs = wallsOf(effective, rounds);
    const write = { name, command, sent: first.tick, wallsMs, refusals: observations };
    if (ack === undefined) {
      optional.push(write);
      continue;
    }
    const changesNothing = command.kind === 'delete' && !ack.answer.existed;
    required.push({
      ...ack,
      sent: write.sent,
      wallMs: Math.min(...wallsMs),
      ...(!changesNothing && { write }),
    });
    const other = acks.find(({ answer }) => !isSame(answer, ack.answer));
    if (other !== undefined)
      mismatch ??= `${name} was ${describeAnswer(ack.answer)}, and its retry ${describeAnswer(other.answer)}`;
  }
  return { required: required.toSorted((a, b) => a.sent - b.sent), optional, mismatch };
}

/** Returns the times that the attempts may have used. A coordinator uses none before that of the last reap round. */
export function wallsOf(attempts: readonly Attempt<unknown>[], rounds: History['rounds']): readonly number[] {
  return attempts.flatMap(({ wallMs, response }) => [
    wallMs,
    ...rounds
      .filter((round) => round.wallMs > wallMs && round.tick < (response?.tick ?? Number.POSITIVE_INFINITY))
      .map((round) => round.wallMs),
  ]);
}

const OBSERVING: ReadonlySet<Answer['kind']> = new Set(['found', 'absent', 'refused']);

function isAck(obligation: Obligation): obligation is Obligation & { readonly answer: Written } {
  return obligation.answer.kind === 'written';
}

function isFinalRefusal({ answer }: Obligation): boolean {
  return answer.kind === 'refused' && answer.isFinal === true;
}

function mayApply({ tick, response }: Attempt, ack: Obligation | undefined): boolean {
  const kind = response?.answer.kind ?? 'unknown';
  return (kind === 'unknown' || kind === 'written') && tick < (ack?.answered ?? Number.POSITIVE_INFINITY);
}

function isSame(a: Written, b: Written): boolean {
  return a.revision === b.revision && a.etag === b.etag && a.counter === b.counter && a.existed === b.existed;
}
