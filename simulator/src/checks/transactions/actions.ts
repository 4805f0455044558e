import { must } from '@circlet/shared/assert.ts';
import type { Answer, Attempt, History } from '../atomic/history.ts';
import { type Obligation, obligationsOf, wallsOf, type Write } from '../atomic/obligations.ts';
import {
  describeTransactionAnswer,
  isWrite,
  type JointHistory,
  type Part,
  type Transaction,
  type TransactionAnswer,
} from './history.ts';

/** Something that happened to one or more keys at one moment between `sent` and `answered`. */
export interface Action {
  readonly name: string;
  /** The parts of a write of unknown outcome have the answer `unknown`. */
  readonly parts: readonly (Part & { readonly answer: Answer })[];
  /** Otherwise it only observes its keys. */
  readonly isChange: boolean;
  readonly sent: number;
  /** Infinite for a write of unknown outcome, which may also never have happened. */
  readonly answered: number;
  /** The wall times by which it may have judged expiry. */
  readonly wallsMs: readonly number[];
  /** When its refused attempts were answered. They precede it, because a later attempt would get its receipt. */
  readonly refusals: readonly number[];
}

const NEVER = Number.POSITIVE_INFINITY;
const UNKNOWN = { kind: 'unknown' } as const;

/** Reduces the attempts of each request to what they prove, or describes two answers that contradict each other. */
export function actionsOf({ keys, transactions }: JointHistory): readonly Action[] | string {
  const all = [
    ...keys.map(actionsOfKey),
    ...transactions.map((each) => contradictionIn(each) ?? actionsOfTransaction(each, keys)),
  ];
  return (
    all.find((each) => typeof each === 'string') ?? all.filter((each) => typeof each !== 'string').flat()
  );
}

function actionsOfKey(history: History, key: number): readonly Action[] | string {
  const { required, optional, mismatch } = obligationsOf(history);
  const change = ({ name, command, sent, wallsMs, refusals }: Write, ack?: Obligation): Action => ({
    name,
    parts: [{ key, command, answer: ack?.answer ?? UNKNOWN }],
    isChange: true,
    sent,
    answered: ack?.answered ?? NEVER,
    wallsMs,
    refusals: refusals.map(({ answered }) => answered),
  });
  const observation = ({ name, command, answer, sent, answered, wallMs }: Obligation): Action => ({
    name,
    parts: [{ key, command, answer }],
    isChange: false,
    sent,
    answered,
    wallsMs: [wallMs],
    refusals: [],
  });
  return (
    mismatch ?? [
      ...required.map((each) => (each.write === undefined ? observation(each) : change(each.write, each))),
      ...optional.map((write) => change(write)),
    ]
  );
}

function actionsOfTransaction(
  { name, parts, attempts }: Transaction,
  keys: readonly History[],
): readonly Action[] {
  const isChange = parts.some(({ command }) => isWrite(command));
  const observations = attempts.flatMap((attempt): Action[] => {
    if (attempt.response === undefined) return [];
    const { answer, tick: answered } = attempt.response;
    if (answer.kind !== 'refused' && (isChange || answer.kind !== 'done')) return [];
    // Any attempt may have caused the refusal that the others repeat.
    const causes = isFinalRefusal(attempt) ? attempts : [attempt];
    const sent = Math.min(...causes.map(({ tick }) => tick));
    const wallsMs = causes.map(({ wallMs }) => wallMs);
    return [
      { name, parts: withAnswers(parts, answer), isChange: false, sent, answered, wallsMs, refusals: [] },
    ];
  });
  const [ack] = acksOf(attempts);
  const answered = ack?.tick ?? NEVER;
  const effective = attempts.filter(
    ({ tick, response }) =>
      tick < answered && ['done', 'unknown'].includes(response?.answer.kind ?? 'unknown'),
  );
  const [first] = effective;
  if (!isChange || first === undefined || attempts.some(isFinalRefusal)) return observations;
  const rounds = parts.flatMap(({ key }) => keys[key]?.rounds ?? []);
  return [
    ...observations,
    {
      name,
      parts: withAnswers(parts, ack?.answer ?? UNKNOWN),
      isChange,
      sent: first.tick,
      answered,
      wallsMs: [...new Set(wallsOf(effective, rounds))],
      refusals: observations.map((each) => each.answered),
    },
  ];
}

/** A refusal says nothing about the other keys. */
function withAnswers(parts: readonly Part[], answer: TransactionAnswer): Action['parts'] {
  if (answer.kind === 'refused')
    return [{ ...must(parts[answer.index], 'a refusal names an operation'), answer }];
  return parts.map((part, i) => ({
    ...part,
    answer: answer.kind === 'done' ? must(answer.answers[i], 'each operation has a result') : answer,
  }));
}

function contradictionIn({ name, parts, attempts }: Transaction): string | undefined {
  const [ack, ...repeats] = acksOf(attempts);
  if (ack === undefined || !parts.some(({ command }) => isWrite(command))) return undefined;
  const was = `${name} was ${describeTransactionAnswer(ack.answer)}`;
  if (attempts.some(isFinalRefusal)) return `${was}, and also refused for good`;
  const other = repeats.find(({ answer }) => resultsOf(answer) !== resultsOf(ack.answer));
  return other && `${was}, and its retry ${describeTransactionAnswer(other.answer)}`;
}

function resultsOf(answer: TransactionAnswer): string {
  const written = answer.kind === 'done' ? answer.answers.filter((each) => each.kind === 'written') : [];
  return written.map(({ revision, etag, counter }) => [revision, etag, counter]).join(';');
}

function acksOf(attempts: Transaction['attempts']) {
  return attempts
    .flatMap(({ response }) => (response?.answer.kind === 'done' ? [response] : []))
    .toSorted((a, b) => a.tick - b.tick);
}

function isFinalRefusal({ response }: Attempt<TransactionAnswer>): boolean {
  return response?.answer.kind === 'refused' && response.answer.isFinal === true;
}
