import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import type { Address } from '@circlet/shared/host/machine.ts';
import type { ChangeRequestMessage, ChangeResponse } from '@circlet/shared/protocol/change.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { encodeTopology } from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import { TopologyChanges } from './changes.ts';
import type { TopologyChange } from './operator-requests.ts';
import type { CoordinatorResponse } from '../responses.ts';
import { TOPOLOGY } from '../../../testing/scripted-env.ts';
import { type CoordinatorTimer, Step } from '../step.ts';

const JOIN: TopologyChange = { verb: 'join', names: ['f'], weight: 0 };
const DIGEST = 'd'.repeat(16);

/** The test is the members, the clock and the operators. */
class OperationEnv extends Step {
  readonly cluster = 'test';
  proposers: string[] | undefined = ['a', 'b', 'c'];
  readonly sent: { readonly to: string; readonly ask: ChangeRequestMessage }[] = [];
  readonly answers = new Map<number, CoordinatorResponse>();
  readonly changes = new TopologyChanges(this, this);
  private timers: { readonly atMs: number; readonly step: number }[] = [];

  override send({ name: to }: Address, ask: Message): void {
    if (ask.kind === 'changeRequest') this.sent.push({ to, ask });
  }

  override wake(afterMs: number, timer: CoordinatorTimer): void {
    if (timer.kind === 'change') this.timers.push({ atMs: this.nowMs + afterMs, step: timer.step });
  }

  override respond(id: number, answer: CoordinatorResponse): void {
    this.answers.set(id, answer);
  }

  at(monoMs: number): void {
    this.now = { monoMs, wallMs: 0 };
  }

  pass(ms: number): void {
    const untilMs = this.nowMs + ms;
    for (;;) {
      const due = this.timers.filter(({ atMs }) => atMs <= untilMs).toSorted((a, b) => a.atMs - b.atMs)[0];
      if (due === undefined) break;
      this.timers = this.timers.filter((timer) => timer !== due);
      this.at(due.atMs);
      this.changes.onTimer(due.step);
    }
    this.at(untilMs);
  }

  get asked(): readonly string[] {
    return this.sent.map(({ to }) => to);
  }

  get messageId(): number {
    return this.sent.at(-1)?.ask.id ?? -1;
  }

  tell(from: string, parts: Partial<ChangeResponse>): boolean {
    const told = { status: 'refused', digest: DIGEST, document: new Uint8Array(0), reason: '' } as const;
    return this.changes.onResponse(from, 1, { ...told, id: this.messageId, ...parts });
  }
}

function asking(commits?: string): OperationEnv {
  const env = new OperationEnv();
  env.changes.begin({ id: 7, change: JOIN, commits });
  return env;
}

const NEXT = { ...TOPOLOGY, epoch: 2 };
const planned = { status: 'planned', document: encodeTopology(NEXT) } as const;

describe('a plan', () => {
  it('is asked of one member, and its answer is the answer', () => {
    const env = asking();
    expect(env.sent).toEqual([
      { to: 'a', ask: { kind: 'changeRequest', id: 1, ...JOIN, commits: undefined } },
    ]);
    expect(env.tell('a', planned)).toBe(true);
    expect(env.answers.get(7)).toEqual({
      kind: 'told',
      status: 'planned',
      digest: DIGEST,
      document: NEXT,
      reason: '',
      epoch: 1,
    });
    env.pass(60_000);
    expect(env.asked).toEqual(['a']);
  });

  it('is asked of another member when one is silent for 2 s, and either may answer', () => {
    const env = asking();
    env.pass(1_999);
    expect(env.asked).toEqual(['a']);
    env.pass(1);
    expect(env.asked).toEqual(['a', 'b']);
    env.tell('a', { status: 'refused', reason: 'no' });
    expect(env.answers.get(7)).toMatchObject({ status: 'refused', reason: 'no' });
  });

  it('is asked of another member at once when one is gone', () => {
    const env = asking();
    env.changes.onUndelivered('a', [99, env.messageId]);
    expect(env.asked).toEqual(['a', 'b']);
    env.changes.onUndelivered('b', [98]);
    expect(env.asked).toEqual(['a', 'b']);
    // The timer of the first question is none of the second one.
    env.at(1_000);
    env.changes.onTimer(1);
    expect(env.asked).toEqual(['a', 'b']);
  });

  it('fails when all are gone, when nobody is there, and after 10 s of silence', () => {
    const gone = asking();
    for (const name of ['a', 'b', 'c']) gone.changes.onUndelivered(name, [gone.messageId]);
    expect(gone.answers.get(7)).toEqual({ kind: 'untold', why: 'unreachable' });

    const alone = new OperationEnv();
    alone.proposers = [];
    alone.changes.begin({ id: 7, change: JOIN, commits: undefined });
    expect(alone.answers.get(7)).toEqual({ kind: 'untold', why: 'unreachable' });

    const silent = asking();
    silent.pass(9_999);
    expect([silent.asked, silent.answers.size]).toEqual([['a', 'b', 'c'], 0]);
    silent.pass(1);
    expect(silent.answers.get(7)).toEqual({ kind: 'untold', why: 'silent' });
  });

  it('waits for whom it has asked, and asks who comes back meanwhile', () => {
    const env = new OperationEnv();
    env.proposers = ['a'];
    env.changes.begin({ id: 7, change: JOIN, commits: undefined });
    env.pass(4_500);
    env.proposers = ['a', 'b'];
    env.pass(1_500);
    expect(env.asked).toEqual(['a', 'b']);
  });

  it('is not begun while no topology is known', () => {
    const env = new OperationEnv();
    env.proposers = undefined;
    env.changes.begin({ id: 7, change: JOIN, commits: undefined });
    expect(env.answers.get(7)).toEqual({ kind: 'untold', why: 'not_ready' });
  });
});

describe('one at a time', () => {
  it('a second request is refused, and is taken when the first is over', () => {
    const env = asking();
    env.changes.begin({ id: 8, change: JOIN, commits: undefined });
    expect(env.answers.get(8)).toEqual({ kind: 'untold', why: 'overloaded' });
    env.tell('a', planned);
    env.changes.begin({ id: 9, change: JOIN, commits: DIGEST });
    expect(env.answers.has(9)).toBe(false);
    expect(env.sent.at(-1)?.ask.commits).toBe(DIGEST);
  });

  it('whoever answered before is asked again, so that no two members propose one change', () => {
    const env = asking();
    env.changes.onUndelivered('a', [env.messageId]);
    env.tell('b', planned);
    env.changes.begin({ id: 8, change: JOIN, commits: DIGEST });
    expect(env.asked).toEqual(['a', 'b', 'b']);
  });
});

describe('an answer is not taken', () => {
  it('from a pod that was not asked, or to another question', () => {
    const env = asking();
    env.tell('b', planned);
    env.tell('a', { ...planned, id: 55 });
    expect(env.answers.size).toBe(0);
  });

  it('when it answers something else', () => {
    const plan = asking();
    expect(plan.tell('a', { status: 'chosen' })).toBe(false);
    const commit = asking(DIGEST);
    expect(commit.tell('a', planned)).toBe(false);
    const other = { status: 'planned', document: encodeTopology({ ...NEXT, cluster: 'other' }) } as const;
    expect(plan.tell('a', other)).toBe(false);
    expect([plan.answers.size, commit.answers.size]).toEqual([0, 0]);
  });

  it('when its document is damaged: then another member is asked', () => {
    const env = asking();
    expect(() => env.tell('a', { ...planned, document: planned.document.subarray(1) })).toThrow(DecodeError);
    env.pass(2_000);
    expect(env.asked).toEqual(['a', 'b']);
    env.tell('b', planned);
    expect(env.answers.get(7)?.kind).toBe('told');
  });
});

it.each(['proposed', 'chosen', 'refused'] as const)('a commit may be told %s, by a later epoch', (status) => {
  const env = asking(DIGEST);
  env.tell('a', { status });
  expect(env.answers.get(7)).toMatchObject({ kind: 'told', status, document: undefined, epoch: 1 });
});
