import { must } from '@circlet/shared/assert.ts';
import { IDS_PER_PEER } from '@circlet/shared/protocol/pages.ts';
import { expect, it } from 'vitest';
import type { Cycle } from '../effects.ts';
import { REQUESTS_MAX, RequestWindow, WINDOW_BYTES } from './request-window.ts';
import {
  type Fetch,
  Requester,
  type RequesterOptions,
  REQUESTS_PER_PEER,
  type RowRequest,
} from './requester.ts';

type Request = RowRequest<Fetch>;
const THIRTY = Array.from({ length: 30 }, (_, i) => `n${i}`);
const ENTRY = { key: new Uint8Array(0), digest: '', part: 0, parts: 1, singleAttempt: [], requires: [] };
const from = (peers: readonly string[], each = 20): readonly Fetch[] =>
  peers.flatMap((peer) => Array.from({ length: each }, () => ({ peer })));

class Job {
  readonly requester: Requester<Fetch>;
  readonly sent: Request[] = [];
  cycle: Cycle = { now: { monoMs: 0, wallMs: 0 }, effects: [] };

  constructor(fetches: readonly Fetch[], options: Partial<RequesterOptions<Fetch>> = {}) {
    this.requester = new Requester({
      window: new RequestWindow(),
      firstId: 0,
      mayAsk: () => true,
      takesMany: true,
      send: (_, request) => this.sent.push(request),
      ...options,
    });
    for (const fetch of fetches) this.requester.add(fetch);
    this.requester.tick(this.cycle);
  }

  get open(): readonly Request[] {
    return this.sent.filter((request) => this.requester.isOpen(request));
  }

  get oldest(): Request {
    return must(this.open[0], 'a request is open');
  }

  wait(seconds: number): void {
    for (let i = 0; i < seconds; i++) {
      this.cycle = { now: { monoMs: this.cycle.now.monoMs + 1_000, wallMs: 0 }, effects: [] };
      this.requester.tick(this.cycle);
    }
  }

  /** Returns whether the response counted. Its fetch then needs another request. */
  respond({ id, fetch }: Request, bytes = 0): boolean {
    const request = this.requester.onPage(this.cycle, fetch.peer, id, [
      { ...ENTRY, state: new Uint8Array(bytes) },
    ]);
    if (request !== undefined) this.requester.advance(this.cycle, fetch);
    return request !== undefined;
  }

  /** Responds in order until the window has settled, and returns how many requests are open. */
  settle(bytes = 0): number {
    for (let i = 0; i < 2 * REQUESTS_MAX; i++) this.respond(this.oldest, bytes);
    return this.open.length;
  }
}

it('the window holds many small responses or few large ones, however many peers there are', () => {
  const job = new Job(from(THIRTY));
  expect(job.open).toHaveLength(3);
  expect(job.settle()).toBe(REQUESTS_MAX);
  expect(job.settle(WINDOW_BYTES / 6)).toBe(6);
  expect(job.settle(2 * WINDOW_BYTES)).toBe(1);
  expect(new Set(job.sent.slice(-30).map(({ fetch }) => fetch.peer)).size).toBe(30);
});

it('a peer gets several requests only if it keeps them', () => {
  expect(new Job(from(['a'])).settle()).toBe(REQUESTS_PER_PEER);
  expect(new Job(from(['a']), { takesMany: false }).settle()).toBe(1);
});

it('a second job gets a request at once, then half of the window, and all of it when the first ends', () => {
  const window = new RequestWindow();
  const first = new Job(from(THIRTY), { window });
  first.settle();
  const second = new Job(from(THIRTY), { window });
  expect(second.settle()).toBe(1);
  expect([first.settle(), second.settle()]).toEqual([REQUESTS_MAX / 2, REQUESTS_MAX / 2]);
  first.requester.clear();
  expect(second.settle()).toBe(REQUESTS_MAX);
});

it('a silent peer does not collect the whole window', () => {
  const job = new Job(from(['silent', 'a']));
  const ofA = () => job.open.filter(({ fetch }) => fetch.peer === 'a');
  for (let i = 0; i < 10; i++) for (const request of ofA()) job.respond(request, WINDOW_BYTES / 4);
  expect(ofA()).toHaveLength(2);
});

it('a vnode stays with one peer until that peer times out or finishes', () => {
  const job = new Job(['a', 'b'].map((peer) => ({ peer, vnode: 7 })));
  job.respond(job.oldest);
  job.wait(3);
  job.requester.finish(job.cycle, job.oldest.fetch);
  expect(job.sent.map(({ fetch }) => fetch.peer)).toEqual(['a', 'a', 'b', 'a']);
  expect(job.requester.left).toBe(1);
});

it('a vnode goes to another peer when its own goes down between two requests', () => {
  const down = new Set<string>();
  const job = new Job(
    ['a', 'b'].map((peer) => ({ peer, vnode: 7 })),
    { mayAsk: (peer) => !down.has(peer) },
  );
  down.add('a');
  job.respond(job.oldest);
  job.wait(1);
  expect(job.oldest.fetch.peer).toBe('b');
});

it('only the peer that was asked can respond, and only once', () => {
  const job = new Job(from(['a', 'b'], 1));
  const { oldest } = job;
  const responses = [{ ...oldest, fetch: { peer: 'b' } }, oldest, oldest];
  expect(responses.map((each) => job.respond(each))).toEqual([false, true, false]);
});

it.each([
  { how: 'late', isLate: true, seconds: [3, 9, 21, 45, 93, 141] },
  { how: 'lost', isLate: false, seconds: [3, 6, 9, 12] },
])('a request whose responses are $how is repeated after $seconds seconds', ({ isLate, seconds }) => {
  const job = new Job(from(['a'], 1));
  for (const second of seconds) {
    const { oldest } = job;
    while (job.oldest === oldest) job.wait(1);
    expect(job.cycle.now.monoMs).toBe(1_000 * second);
    if (isLate) expect([job.respond(oldest), job.respond(oldest)]).toEqual([false, false]);
  }
});

it('a request does not time out behind earlier ones, or while its page waits to be merged', () => {
  const job = new Job(from(['a']));
  job.settle();
  for (const request of job.open) {
    job.wait(2);
    expect(job.respond(request)).toBe(true);
  }
  const { oldest } = job;
  oldest.waiting++;
  job.wait(60);
  expect(job.oldest).toBe(oldest);
});

// @rule 3
it('a peer gets too few requests to forget the id of one that is open', () => {
  const job = new Job(from(['a'], 2));
  for (let i = 0; i < IDS_PER_PEER; i++) for (const request of job.open.slice(1)) job.respond(request);
  expect(job.sent.length).toBeLessThan(IDS_PER_PEER);
  job.wait(3);
  expect(job.open).toHaveLength(2);
});

it('with reused ids, unanswered fetches take turns, and a response counts however late it is', () => {
  const job = new Job(from(['a'], 60), { reusesIds: true });
  const { oldest } = job;
  job.wait(100);
  expect(new Set(job.sent.map(({ id }) => id)).size).toBe(60);
  expect(job.respond(oldest)).toBe(true);
});
