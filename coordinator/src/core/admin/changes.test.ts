import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import type { Address } from '@circlet/shared/host/machine.ts';
import type {
  ChangeRequestMessage,
  ChangeResponse,
} from '@circlet/shared/protocol/operator-node/change-request.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { encodeTopology } from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import { TopologyChanges } from './changes.ts';
import type { TopologyChange } from './operator-requests.ts';
import type { CoordinatorResponse } from '../responses.ts';
import { TOPOLOGY } from '../../../testing/scripted-env.ts';
import { type CoordinatorTimer, CoordinatorCycle } from '../cycle.ts';

const JOIN: TopologyChange = { verb: 'join', names: ['f'], weight: 0 };
const DIGEST = 'd'.repeat(16);

/** A step in which the test plays the members, the clock and the operators. */
class FakeStep extends CoordinatorCycle {
  readonly cluster = 'test';
  proposers: string[] | undefined = ['a', 'b', 'c'];
  readonly sent: { readonly to: string; readonly request: ChangeRequestMessage }[] = [];
  readonly responses = new Map<number, CoordinatorResponse>();
  readonly changes = new TopologyChanges(this, this);
  private timers: { readonly atMs: number; readonly cycle: number }[] = [];

  override send({ name: to }: Address, request: Message): void {
    if (request.kind === 'changeRequest') this.sent.push({ to, request });
  }

  override wake(afterMs: number, timer: CoordinatorTimer): void {
    if (timer.kind === 'change') this.timers.push({ atMs: this.nowMs + afterMs, cycle: timer.number });
  }

  override respond(id: number, response: CoordinatorResponse): void {
    this.responses.set(id, response);
  }

  at(monoMs: number): void {
    this.now = { monoMs, wallMs: 0 };
  }

  advance(ms: number): void {
    const untilMs = this.nowMs + ms;
    for (;;) {
      const due = this.timers.filter(({ atMs }) => atMs <= untilMs).toSorted((a, b) => a.atMs - b.atMs)[0];
      if (due === undefined) break;
      this.timers = this.timers.filter((timer) => timer !== due);
      this.at(due.atMs);
      this.changes.onTimer(due.cycle);
    }
    this.at(untilMs);
  }

  get recipients(): readonly string[] {
    return this.sent.map(({ to }) => to);
  }

  get messageId(): number {
    return this.sent.at(-1)?.request.id ?? -1;
  }

  respondFrom(from: string, parts: Partial<ChangeResponse>): boolean {
    const defaults = { status: 'refused', digest: DIGEST, document: new Uint8Array(0), reason: '' } as const;
    return this.changes.onResponse(from, 1, { ...defaults, id: this.messageId, ...parts });
  }
}

function startChange(commits?: string): FakeStep {
  const cycle = new FakeStep();
  cycle.changes.begin({ id: 7, change: JOIN, commits });
  return cycle;
}

const NEXT = { ...TOPOLOGY, epoch: 2 };
const planned = { status: 'planned', document: encodeTopology(NEXT) } as const;

describe('planning a topology change', () => {
  it('a coordinator forwards a plan request to one member and returns its response', () => {
    const cycle = startChange();
    expect(cycle.sent).toEqual([
      { to: 'a', request: { kind: 'changeRequest', id: 1, ...JOIN, commits: undefined } },
    ]);
    expect(cycle.respondFrom('a', planned)).toBe(true);
    expect(cycle.responses.get(7)).toEqual({
      kind: 'changeStatus',
      status: 'planned',
      digest: DIGEST,
      document: NEXT,
      reason: '',
      epoch: 1,
    });
    cycle.advance(60_000);
    expect(cycle.recipients).toEqual(['a']);
  });

  it('a coordinator tries another member after 2 s without a response, and accepts a response from either', () => {
    const cycle = startChange();
    cycle.advance(1_999);
    expect(cycle.recipients).toEqual(['a']);
    cycle.advance(1);
    expect(cycle.recipients).toEqual(['a', 'b']);
    cycle.respondFrom('a', { status: 'refused', reason: 'no' });
    expect(cycle.responses.get(7)).toMatchObject({ status: 'refused', reason: 'no' });
  });

  it('a coordinator tries another member at once when the first is gone', () => {
    const cycle = startChange();
    cycle.changes.onUndelivered('a', [99, cycle.messageId]);
    expect(cycle.recipients).toEqual(['a', 'b']);
    cycle.changes.onUndelivered('b', [98]);
    expect(cycle.recipients).toEqual(['a', 'b']);
    // The first request's timer must not count against the second.
    cycle.at(1_000);
    cycle.changes.onTimer(1);
    expect(cycle.recipients).toEqual(['a', 'b']);
  });

  it('a change request fails when all members are gone, when none is usable, and after 10 s without a response', () => {
    const gone = startChange();
    for (const name of ['a', 'b', 'c']) gone.changes.onUndelivered(name, [gone.messageId]);
    expect(gone.responses.get(7)).toEqual({ kind: 'noResponse', why: 'unreachable' });

    const alone = new FakeStep();
    alone.proposers = [];
    alone.changes.begin({ id: 7, change: JOIN, commits: undefined });
    expect(alone.responses.get(7)).toEqual({ kind: 'noResponse', why: 'unreachable' });

    const silent = startChange();
    silent.advance(9_999);
    expect(silent.recipients).toEqual(['a', 'b', 'c']);
    expect(silent.responses.size).toBe(0);
    silent.advance(1);
    expect(silent.responses.get(7)).toEqual({ kind: 'noResponse', why: 'silent' });
  });

  it('a pending change request is also sent to a member that comes back meanwhile', () => {
    const cycle = new FakeStep();
    cycle.proposers = ['a'];
    cycle.changes.begin({ id: 7, change: JOIN, commits: undefined });
    cycle.advance(4_500);
    cycle.proposers = ['a', 'b'];
    cycle.advance(1_500);
    expect(cycle.recipients).toEqual(['a', 'b']);
  });

  it('a change request is refused while no topology is known', () => {
    const cycle = new FakeStep();
    cycle.proposers = undefined;
    cycle.changes.begin({ id: 7, change: JOIN, commits: undefined });
    expect(cycle.responses.get(7)).toEqual({ kind: 'noResponse', why: 'not_ready' });
  });
});

describe('concurrent topology changes', () => {
  it('a second change request is refused until the first has ended', () => {
    const cycle = startChange();
    cycle.changes.begin({ id: 8, change: JOIN, commits: undefined });
    expect(cycle.responses.get(8)).toEqual({ kind: 'noResponse', why: 'overloaded' });
    cycle.respondFrom('a', planned);
    cycle.changes.begin({ id: 9, change: JOIN, commits: DIGEST });
    expect(cycle.responses.has(9)).toBe(false);
    expect(cycle.sent.at(-1)?.request.commits).toBe(DIGEST);
  });

  it('the member that responded last gets the next request, so that two members do not propose one change', () => {
    const cycle = startChange();
    cycle.changes.onUndelivered('a', [cycle.messageId]);
    cycle.respondFrom('b', planned);
    cycle.changes.begin({ id: 8, change: JOIN, commits: DIGEST });
    expect(cycle.recipients).toEqual(['a', 'b', 'b']);
  });
});

describe('invalid change responses', () => {
  it('a change response from a member that was not tried, or with another id, is ignored', () => {
    const cycle = startChange();
    cycle.respondFrom('b', planned);
    cycle.respondFrom('a', { ...planned, id: 55 });
    expect(cycle.responses.size).toBe(0);
  });

  it('a change response that does not fit the request is rejected', () => {
    const plan = startChange();
    expect(plan.respondFrom('a', { status: 'chosen' })).toBe(false);
    const commit = startChange(DIGEST);
    expect(commit.respondFrom('a', planned)).toBe(false);
    const other = { status: 'planned', document: encodeTopology({ ...NEXT, cluster: 'other' }) } as const;
    expect(plan.respondFrom('a', other)).toBe(false);
    expect(plan.responses.size).toBe(0);
    expect(commit.responses.size).toBe(0);
  });

  it('a change response with a corrupt topology is rejected, and another member is tried', () => {
    const cycle = startChange();
    expect(() => cycle.respondFrom('a', { ...planned, document: planned.document.subarray(1) })).toThrow(
      DecodeError,
    );
    cycle.advance(2_000);
    expect(cycle.recipients).toEqual(['a', 'b']);
    cycle.respondFrom('b', planned);
    expect(cycle.responses.get(7)?.kind).toBe('changeStatus');
  });
});

it.each(['proposed', 'chosen', 'refused'] as const)(
  'a commit may get the status %s, with the member’s epoch',
  (status) => {
    const cycle = startChange(DIGEST);
    cycle.respondFrom('a', { status });
    expect(cycle.responses.get(7)).toMatchObject({
      kind: 'changeStatus',
      status,
      document: undefined,
      epoch: 1,
    });
  },
);
