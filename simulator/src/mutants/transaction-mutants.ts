import { type Mutant, type NamedTest, type Patch, withoutAssertion } from './mutant.ts';

const ATTEMPT = 'coordinator/src/core/transactions/attempt.ts';
const SNAPSHOT = 'coordinator/src/core/transactions/snapshot.ts';
const ATOMIC_KEYS = 'coordinator/src/core/atomic/atomic-keys.ts';
const SETTLER = 'coordinator/src/core/atomic/settler.ts';
const RESOLVE = 'shared/src/transaction/resolve.ts';
const STEPS = 'shared/src/transaction/steps.ts';

const scenario = (name: string, title: string): NamedTest => ({
  file: `simulator/src/scenarios/transactions/${name}.test.ts`,
  title,
});

const LATE_COMMIT = scenario(
  'settling',
  'a late prepare does not revive an aborted transaction for its late commit',
);
const LATE_PREPARE = scenario(
  'settling',
  'a prepare that runs again after its apply is neither read nor applied',
);
const SILENT_PRIMARY = scenario(
  'settling',
  'the other keys of a committed transaction fail until the primary is back, and then have its writes',
);

/** Derives the mark from the attempt and the operation. */
const fixedMark = (when: string): Patch => ({
  file: STEPS,
  from: 'const mark = occasion.tag;',
  to: `const mark = ${when} ? String(100 * step.attempt + step.index).padStart(8) : occasion.tag;`,
});

/** Bugs in the two-phase commit, and in the requests that meet its intents. */
export const TRANSACTION_MUTANTS: readonly Mutant[] = [
  {
    name: 'primary-not-first',
    breaks: 'rule 48: the other keys are prepared before the primary',
    ...fixedMark('step.id === undefined'),
    and: [
      {
        file: ATTEMPT,
        from: 'const first = yield* this.prepare(primary);',
        to: `const early = yield* this.env.scheduler.all(operations.flatMap((_, i) => (i === primary ? [] : [this.prepare(i)])));
          const first = yield* this.prepare(primary);`,
      },
      {
        file: ATTEMPT,
        from: 'undefined : this.id,',
        to: 'undefined : String(100 * this.serial + this.primary).padStart(8),',
      },
      {
        file: ATTEMPT,
        from: 'yield* this.env.scheduler.all(others.map((i) => this.prepare(i)))',
        to: 'early.slice(0, others.length)',
      },
    ],
    killedBy: scenario('settling', 'no other key has an intent before the primary'),
  },
  {
    name: 'check-without-intent',
    breaks: 'rule 48: a checked key can change before the commit',
    file: STEPS,
    from: 'const mark = occasion.tag;',
    to: "if (isCheck && step.id !== undefined) return { verdict: 'prepared', value };\nconst mark = occasion.tag;",
    killedBy: scenario(
      'settling',
      'a transaction does not commit after a key that it has checked was deleted',
    ),
  },
  {
    name: 'blind-commit',
    breaks: 'rule 48: a commit does not test that the primary still has its id',
    file: STEPS,
    from: 'if (intent?.mark !== step.id)',
    to: 'if (intent === undefined)',
    killedBy: LATE_COMMIT,
  },
  {
    name: 'same-mark-on-primary',
    breaks: 'rule 48: a late prepare revives an aborted transaction',
    ...fixedMark('step.id === undefined'),
    killedBy: LATE_COMMIT,
  },
  {
    name: 'same-mark-on-others',
    breaks: 'rule 48: a late prepare is applied a second time',
    ...fixedMark('step.id !== undefined'),
    killedBy: LATE_PREPARE,
  },
  {
    name: 'primary-finished-first',
    breaks: 'rule 48: the decision is gone before the other keys are applied',
    file: SETTLER,
    from: 'this.scheduler.all(commit.others.map(applyTo))',
    to: 'this.scheduler.all([{ key: primary, mark: id }, ...commit.others].map(applyTo))',
    killedBy: SILENT_PRIMARY,
  },
  {
    name: 'finish-any-intent',
    breaks: "rule 49: an apply or a drop ends another transaction's intent",
    file: STEPS,
    from: 'value.intent?.mark !== step.mark',
    to: 'value.intent === undefined',
    killedBy: LATE_PREPARE,
  },
  {
    name: 'drop-on-timeout',
    breaks: 'rule 49: an intent is dropped for its age',
    file: SETTLER,
    from: 'const outcome = yield* this.settle(',
    to: 'if (intent.commit === undefined) yield* this.drop([{ key, mark: intent.mark }]);\nconst outcome = yield* this.settle(',
    killedBy: SILENT_PRIMARY,
  },
  {
    name: 'silent-primary-means-aborted',
    breaks: 'rule 49: an intent is dropped because its primary does not answer',
    file: SETTLER,
    from: "const abort = yield* this.run(primary, { kind: 'abort', id, refusal: undefined });",
    to: `const abort = yield* caught(this.run(primary, { kind: 'abort', id, refusal: undefined }));
      if ('failure' in abort) return (yield* this.drop(held)) ?? 'dropped';`,
    killedBy: SILENT_PRIMARY,
  },
  {
    name: 'write-past-intent',
    breaks: 'rule 50: a write changes a key that has an intent',
    file: STEPS,
    from: 'return fromReceipt(value, request, occasion) ?? blocked(value);',
    to: `const result = runOperation(value, request, occasion);
      return { ...result, value: { ...result.value, intent: value.intent } };`,
    and: [
      {
        file: STEPS,
        from: "} from '../atomic/operation.ts';",
        to: "} from '../atomic/operation.ts';\nimport { runOperation } from '../atomic/operation.ts';",
      },
      withoutAssertion('only an apply changes the content under an intent'),
      withoutAssertion('only an apply changes the revision under an intent'),
    ],
  },
  {
    name: 'expire-past-intent',
    breaks: 'rule 50: a value expires under an intent',
    file: STEPS,
    from: "verdict: 'read', value,",
    to: "verdict: 'read', value: hasExpired(value, request.atMs) ? { ...value, content: undefined } : value,",
    and: withoutAssertion('only an apply changes the content under an intent'),
    killedBy: scenario(
      'settling',
      'a transaction does not commit after a key that it has checked was seen to expire',
    ),
  },
  {
    name: 'any-token-owns-the-lock',
    breaks: 'rule 50: the check of a lock passes with the token of a previous owner',
    file: 'coordinator/src/core/transactions/results.ts',
    from: 'lock.token === `${action.lockToken}`',
    to: 'true',
    killedBy: scenario(
      'contention.integration',
      'is renewed without failing a check, and is handed over, after which the old token is refused',
    ),
  },
  {
    name: 'get-ignores-intent',
    breaks: 'rule 51: a get returns the old value of a committed transaction',
    file: ATOMIC_KEYS,
    from: 'intent?.write === undefined',
    to: 'intent?.write === undefined || !isOnPrimary(intent)',
    killedBy: SILENT_PRIMARY,
  },
  {
    name: 'get-ignores-marks',
    breaks: 'rule 51: a get shows an intent that the commit does not name',
    file: RESOLVE,
    from: 'mark === intent.mark',
    to: "mark !== ''",
    killedBy: LATE_PREPARE,
  },
  {
    name: 'gone-means-aborted',
    breaks: 'rule 51: a get takes an applied transaction for an aborted one',
    file: ATOMIC_KEYS,
    from: 'dropped(again.value)',
    to: 'dropped(read.value)',
    killedBy: scenario(
      'reads',
      'a get shows an acknowledged transaction that is applied before it reaches the primary',
    ),
  },
  {
    name: 'one-pass',
    breaks: 'rule 52: a read gets each key once',
    file: SNAPSHOT,
    from: 'keys.length === 1',
    to: 'keys.length >= 1',
  },
  {
    name: 'checks-in-one-pass',
    breaks: 'rule 52: checks that held at different moments pass together',
    file: SNAPSHOT,
    from: "result.kind === 'failed') return result;\n    before",
    to: "result.kind !== 'read') return result;\n    before",
    killedBy: scenario('reads', 'checks fail if each has held, but never both at once'),
  },
  {
    name: 'passes-of-any-epoch',
    breaks: 'rule 52: a read compares revisions across a reap round',
    file: SNAPSHOT,
    from: 'before?.epoch === env.ring().topology.epoch',
    to: 'true',
    killedBy: scenario(
      'reads',
      'a read does not compare passes of different epochs, between which a key could have been reaped',
    ),
  },
  {
    name: 'absent-is-equal',
    breaks: 'rule 52: a read ignores the revision of an absent key',
    file: SNAPSHOT,
    from: '${revisionNumber(revision)}',
    to: '${content && revisionNumber(revision)}',
    killedBy: scenario('reads', 'a read notices a key that is created and deleted between its passes'),
  },
  {
    name: 'revision-only',
    breaks: 'rule 52: a read overlooks an expiry between its passes',
    file: SNAPSHOT,
    from: "'absent' : content.expiresAtMs",
    to: "'' : ''",
    killedBy: scenario('reads', 'a read notices a key that expires between its passes'),
  },
  {
    name: 'no-receipt',
    breaks: 'rule 53: a retry commits again',
    file: STEPS,
    from: 'return repeatOf(value, request,',
    to: 'return request.step !== undefined ? undefined : repeatOf(value, request,',
    and: {
      file: STEPS,
      from: 'const recorded = record(value, request, occasion, fields);',
      to: 'const recorded = record({ ...value, receipts: new Uint8Array(0) }, request, occasion, fields);',
    },
  },
  {
    name: 'refuse-without-primary',
    breaks: 'rule 53: a retry is refused because of its own first try',
    file: ATTEMPT,
    from: "result.reply.verdict !== 'aborted'",
    to: "result.reply.verdict !== 'aborted' && refusal === undefined",
    killedBy: scenario('retries', 'a retry is not refused because of what its own first try has written'),
  },
  {
    name: 'no-receipt-for-refusal',
    breaks: 'rule 53: a late first try commits after its retry was refused',
    file: STEPS,
    from: 'occasion, step.refusal)',
    to: 'occasion, undefined)',
    killedBy: scenario('retries', 'a first try that arrives after the refusal of its retry is refused too'),
  },
];
