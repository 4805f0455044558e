import { expect, it } from 'vitest';
import type { Cycle } from '../effects.ts';
import { MergeQueue } from './inbox.ts';
import type { Slice, Runner } from './runner.ts';

const STEP: Cycle = { now: { monoMs: 0, wallMs: 0 }, effects: [] };

function inboxWithSteps() {
  let job: Slice | undefined;
  const runner: Pick<Runner, 'repeat'> = { repeat: (_step, _name, run) => void (job = run) };
  const takeStep = (rows: number) => job?.(STEP, { rows, bytes: Number.POSITIVE_INFINITY });
  return { inbox: new MergeQueue(runner, 'hint_merge'), takeStep };
}

function entriesOf(count: number, bytes = 1) {
  const entry = {
    key: new Uint8Array(1),
    digest: '',
    part: 0,
    parts: 1,
    singleAttempt: [],
    requires: [],
    state: new Uint8Array(bytes),
  };
  return Array.from({ length: count }, () => entry);
}

it('an inbox hands on messages in order, and splits one that is larger than a step', () => {
  const { inbox, takeStep } = inboxWithSteps();
  const calls: string[] = [];
  for (const [name, count] of Object.entries({ long: 3, empty: 0, short: 1 }))
    inbox.add(STEP, entriesOf(count), (_, { length }, isLast) =>
      calls.push(`${length} of ${name}${isLast ? ', last' : ''}`),
    );
  takeStep(2);
  expect(calls).toEqual(['2 of long']);
  takeStep(2);
  expect(calls).toEqual(['2 of long', '1 of long, last', '0 of empty, last', '1 of short, last']);
  expect(takeStep(2)).toBeUndefined();
});

it('an inbox is full while 64 MiB wait, but still hands on all that it is given', () => {
  const { inbox, takeStep } = inboxWithSteps();
  let handed = 0;
  for (const entries of [entriesOf(65, 2 ** 20), entriesOf(1)])
    inbox.add(STEP, entries, (_, { length }) => (handed += length));
  expect(inbox.isFull).toBe(true);
  takeStep(100);
  expect({ handed, isFull: inbox.isFull }).toEqual({ handed: 66, isFull: false });
});
