import type { Context } from '@circlet/shared/causality/context.ts';
import { decodeState } from '@circlet/shared/causality/state-codec.ts';
import type { Quorum } from '../src/core/client.ts';
import type { Operation } from '../src/core/rpc/operation.ts';
import { ReadOperation, type ReadOperationResult } from '../src/core/read/read.ts';
import { KEY, lettersIn, QUORUM, ScriptedEnv, sibling, stateWith } from './scripted-env.ts';

/** One read of three owners (a, b, c) and two fallbacks (d, e), whose answers the test gives. */
export interface Reading {
  readonly env: ScriptedEnv;
  readonly operation: Operation;
  readonly results: ReadOperationResult[];
}

export function begin(quorum: Partial<Quorum> = {}, env = new ScriptedEnv(), atLeast?: Context): Reading {
  const results: ReadOperationResult[] = [];
  const whole = { ...QUORUM, ...quorum };
  const operation = new ReadOperation({
    id: 1,
    key: KEY,
    quorum: whole,
    atMs: 0,
    atLeast,
    deadlineMs: env.nowMs + whole.timeoutMs,
    done: (_, result) => results.push(result),
  });
  operation.begin(env);
  return { env, operation, results };
}

/** What was answered: letters of the siblings, or the code of the failure. */
export const answers = ({ results }: Reading) =>
  results.map((result) =>
    result.kind === 'read' ? lettersIn(result.reading.state).join('') : result.failure.code,
  );
export const failures = ({ results }: Reading) =>
  results.map((result) => (result.kind === 'failed' ? result.failure : 'read'));
export const merges = ({ env }: Reading) =>
  env.asked.flatMap(({ node, question }) =>
    question.kind === 'merge' ? [{ node, ...question, state: decodeState(question.state) }] : [],
  );
export const repaired = (reading: Reading) =>
  merges(reading).map(({ node, state }) => `${node} ${lettersIn(state).join('')}`);

export const X = stateWith(sibling('X', 'a'));
export const Y = stateWith(sibling('Y', 'b'));
export const XY = stateWith(sibling('X', 'a'), sibling('Y', 'b'));
