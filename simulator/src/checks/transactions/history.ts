import {
  type Answer,
  type Attempt,
  attemptsUntil,
  describeAnswer,
  type History,
  historyUntil,
  type Refused,
} from '../atomic/history.ts';
import type { Command } from '../atomic/model.ts';

/** Everything that the clients of several atomic keys have sent and received. All ticks come from one `Ticks`. */
export interface JointHistory {
  /** The operations on single keys. A key is named by its index here. */
  readonly keys: readonly History[];
  readonly transactions: readonly Transaction[];
}

/** A transaction or a read of several keys, with all its retries. */
export interface Transaction {
  readonly name: string;
  readonly parts: readonly Part[];
  readonly attempts: Attempt<TransactionAnswer>[];
}

export interface Part {
  readonly key: number;
  /** Undefined for a get. */
  readonly command: Command | Check | undefined;
}

export interface Check {
  readonly kind: 'check';
  readonly condition: string;
}

export type TransactionAnswer =
  /** One answer for each part. That of a check is `none`. */
  | { readonly kind: 'done'; readonly answers: readonly Answer[] }
  | (Refused & { readonly index: number })
  | { readonly kind: 'none' }
  | { readonly kind: 'unknown' };

export function isWrite(command: Part['command']): command is Command {
  return command !== undefined && command.kind !== 'check';
}

/** Returns the history of each key as the clients knew it at that key's tick. A request ends with the first of its keys. */
export function jointHistoryUntil(
  { keys, transactions }: JointHistory,
  tickOf: (key: number) => number,
): JointHistory {
  return {
    keys: keys.map((history, key) => historyUntil(history, tickOf(key))),
    transactions: transactions.map((each) => ({
      ...each,
      attempts: attemptsUntil(each.attempts, Math.min(...each.parts.map(({ key }) => tickOf(key)))),
    })),
  };
}

export function describeTransactionAnswer(answer: TransactionAnswer): string {
  if (answer.kind === 'refused') return `${answer.code} at operation ${answer.index}`;
  if (answer.kind !== 'done') return answer.kind;
  return answer.answers.map((each) => (each.kind === 'none' ? 'checked' : describeAnswer(each))).join('; ');
}
