import { must } from '../assert.ts';
import { type Receipt, REFUSALS } from '../atomic/receipts.ts';
import type { RegisterValue } from '../atomic/register.ts';
import { higherRevision } from '../atomic/revision.ts';
import type { Dot } from '../causality/dot.ts';
import type { Propose } from '../protocol/coordinator-node/atomic.ts';
import type { OperationRefusal } from '../protocol/coordinator-node/transaction-step.ts';
import type { JointPart } from './intent.ts';
import { applied } from './resolve.ts';
import { runStep, type StepOccasion } from './steps.ts';
import { updateOf } from './update.ts';

/** One key of a joint commit, at its lead. */
export interface JointKey {
  readonly current: RegisterValue;
  /** The prepare that a two-phase commit would send. */
  readonly prepare: Propose;
  readonly occasion: StepOccasion;
  /** The dot that the applied value will have. */
  readonly proof: Dot;
}

export interface Staged {
  readonly receipt: Receipt;
  readonly parts: readonly JointPart[];
  /** For each key, the value that the lead stores, and the one that the voters store. */
  readonly values: readonly { readonly staged: RegisterValue; readonly applied: RegisterValue }[];
}

/**
 * Runs the prepares, the commit and the applies of a transaction in memory (rule 63). They are the steps of a two-phase
 * commit, in the same order, so both have the same results. Returns undefined if the transaction neither commits nor is
 * refused, as when a key is held or the request is a repeat.
 */
export function stage(keys: readonly JointKey[], primary: number): Staged | OperationRefusal | undefined {
  const prepared: RegisterValue[] = [];
  for (const index of new Set([primary, ...keys.keys()])) {
    const { current, prepare, occasion } = must(keys[index], 'a transaction has its primary');
    const { verdict, value, receipt, detail = 0 } = runStep(current, prepare, occasion);
    const refusal = receipt === undefined ? REFUSALS.find((each) => each === verdict) : undefined;
    if (refusal !== undefined) return { index, verdict: refusal, detail, tag: value.content && value.tag };
    if (verdict !== 'prepared') return undefined;
    prepared[index] = value;
  }

  const writes = prepared.flatMap(({ intent }) => intent?.write ?? []);
  const revision = writes.map((write) => write.revision).reduce(higherRevision);
  const counters = writes.flatMap(({ counter }) => counter ?? []);
  const { prepare, occasion } = keys[primary] as JointKey;
  const step = { kind: 'commit', id: occasion.tag, commit: { revision, others: [] }, counters } as const;
  const committed = runStep(prepared[primary] as RegisterValue, { ...prepare, step }, occasion);
  if (committed.verdict !== 'committed') return undefined;

  const parts = keys.map((key) => ({ key: key.prepare.key, mark: key.occasion.tag, proof: key.proof }));
  const values = prepared.map((before, index) => {
    const intent = must(before.intent, 'a prepared key has an intent');
    const after = applied(index === primary ? committed.value : before, revision);
    const update = updateOf(intent.mark, before, after);
    // The update has the next content, as for a group.
    const write = intent.write && { revision, counter: undefined, content: undefined };
    const updates = update === undefined ? [] : [update];
    return { staged: { ...before, intent: { ...intent, write, updates, parts } }, applied: after };
  });
  return { receipt: must(committed.receipt, 'a commit has a receipt'), parts, values };
}
