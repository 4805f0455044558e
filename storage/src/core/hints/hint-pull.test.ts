import type { HintPage } from '@circlet/shared/protocol/node-node/hint.ts';
import { describe, expect, it } from 'vitest';
import { HintPulls } from './hint-pull.ts';
import { keyOf } from '../../../testing/ring.ts';

const NO_KEY = new Uint8Array(0);
type Entry = HintPage['entries'][number];

function entry(name: string, part = 0, parts = 1, digest = `digest of ${name}`): Entry {
  return {
    key: keyOf(name),
    digest: digest.padEnd(16).slice(0, 16),
    part,
    parts,
    singleAttempt: [],
    requires: [],
    state: NO_KEY,
  };
}

const page = (id: number, entries: readonly Entry[], next?: string, more = false): HintPage => ({
  id,
  entries,
  more,
  next: next === undefined ? NO_KEY : keyOf(next),
});

/** Starts a pull from `h` at 0 ms. */
function startedPull(): { pulls: HintPulls; id: number } {
  const pulls = new HintPulls(100);
  const { id } = pulls.onOffer('h', 3, 0) ?? { id: -1 };
  return { pulls, id };
}

describe('a pull', () => {
  it('an offer starts a pull at the first key', () => {
    const pulls = new HintPulls(100);
    expect(pulls.onOffer('h', 3, 0)).toEqual({ id: 101, after: NO_KEY });
  });

  it('each holder has at most one running pull', () => {
    const pulls = new HintPulls(100);
    expect(pulls.onOffer('h', 3, 0)?.id).toBe(101);
    expect(pulls.onOffer('h', 3, 1000)).toBeUndefined();
    expect(pulls.onOffer('g', 1, 1000)?.id).toBe(102);
  });

  it('after offers were declined on a full disk, the first acceptable offer starts a pull', () => {
    const { pulls } = startedPull();
    for (let second = 1; second <= 60; second++) pulls.decline('h', 3, second * 1000);
    expect(pulls.holders(60_000)).toEqual(['h']);
    expect(pulls.onOffer('h', 3, 61_000)).toBeDefined();
    expect(pulls.onOffer('h', 3, 62_000)).toBeUndefined();
    expect(pulls.onOffer('h', 3, 63_000)).toBeDefined();
  });

  it('a pull acknowledges merged entries with their digests and requests the next page', () => {
    const { pulls, id } = startedPull();
    const taken = [entry('a'), entry('b')];
    const { ack, pull } = pulls.onPageMerged('h', page(id, taken, 'b'), taken, 10);
    expect(ack.entries).toEqual(taken.map(({ key, digest }) => ({ key, digest })));
    expect(pull).toEqual({ id: id + 1, after: keyOf('b') });
    expect(pulls.expects('h', page(id, []))).toBe(false);
    expect(pulls.expects('h', page(id + 1, []))).toBe(true);
  });

  it('a pull does not acknowledge entries that were not merged', () => {
    const { pulls, id } = startedPull();
    const entries = [entry('a'), entry('b')];
    const { ack } = pulls.onPageMerged('h', page(id, entries), entries.slice(1), 10);
    expect(ack.entries).toEqual([{ key: keyOf('b'), digest: entries[1]?.digest }]);
  });

  it('a page without a cursor ends the pull, and the next offer starts another', () => {
    const { pulls, id } = startedPull();
    const { pull } = pulls.onPageMerged('h', page(id, []), [], 10);
    expect(pull).toBeUndefined();
    expect(pulls.expects('h', page(id, []))).toBe(false);
    expect(pulls.onOffer('h', 1, 20)?.id).toBe(id + 1);
  });

  it.each([
    {
      how: 'come late',
      next: 'with a longer timeout',
      late: true,
      times: [2_000, 6_000, 14_000, 30_000],
    },
    { how: 'are lost', next: 'with the same timeout', late: false, times: [2_000, 4_000, 6_000, 8_000] },
  ])('a pull whose pages $how is retried $next', ({ late, times }) => {
    const { pulls, id } = startedPull();
    const requestedAt = [];
    let last = id;
    for (let ms = 1_000; requestedAt.length < times.length; ms += 1_000) {
      const pull = pulls.onOffer('h', 3, ms);
      if (pull === undefined) continue;
      requestedAt.push(ms);
      if (late) expect(pulls.expects('h', page(last, []))).toBe(false);
      last = pull.id;
    }
    expect(requestedAt).toEqual(times);
  });

  it('a pull continues after an empty page that has a cursor', () => {
    const { pulls, id } = startedPull();
    expect(pulls.onPageMerged('h', page(id, [], 'z'), [], 10).pull?.after).toEqual(keyOf('z'));
  });

  it("a pull keeps its cursor after the frame's buffer is reused", () => {
    const { pulls, id } = startedPull();
    const last = page(id, [], 'z');
    const { pull } = pulls.onPageMerged('h', last, [], 10);
    last.next.fill(0);
    expect(pull?.after).toEqual(keyOf('z'));
  });

  it('a pull rejects pages from another holder, for an earlier request, and duplicates', () => {
    const { pulls, id } = startedPull();
    expect(pulls.expects('g', page(id, []))).toBe(false);
    expect(pulls.expects('h', page(id - 1, []))).toBe(false);
    expect(new HintPulls(5).expects('h', page(6, []))).toBe(false);
    pulls.onPageMerged('h', page(id, [entry('a')], 'a'), [entry('a')], 10);
    expect(pulls.expects('h', page(id, []))).toBe(false);
  });
});

const part = (i: number, name = 'a') => entry(name, i, 3);

const take = (pulls: HintPulls, id: number, entries: readonly Entry[], next?: string, more = false) =>
  pulls.onPageMerged('h', page(id, entries, next, more), entries, 10);

describe('a state in several parts', () => {
  it('a state in several parts is acknowledged once, after the last part', () => {
    const { pulls, id } = startedPull();
    const acks = [0, 1, 2].map((i) => take(pulls, id, [part(i)], undefined, i < 2).ack.entries.length);
    expect(acks).toEqual([0, 0, 1]);
  });

  it('a state is not acknowledged when one part is lost and another is duplicated', () => {
    const { pulls, id } = startedPull();
    const acks = [0, 0, 2].map((i, n) => take(pulls, id, [part(i)], undefined, n < 2).ack.entries.length);
    expect(acks).toEqual([0, 0, 0]);
  });

  it('a pull keeps its request id until the last frame of a response', () => {
    const { pulls, id } = startedPull();
    expect(take(pulls, id, [part(0)], undefined, true).pull).toBeUndefined();
    expect(pulls.expects('h', page(id, []))).toBe(true);
    expect(take(pulls, id, [part(1), part(2)], 'a').pull?.after).toEqual(keyOf('a'));
  });

  it('parts of two versions of a state are not combined', () => {
    const { pulls, id } = startedPull();
    take(pulls, id, [part(0), part(1)], undefined, true);
    const changed = entry('a', 2, 3, 'newer digest');
    expect(take(pulls, id, [changed]).ack.entries).toEqual([]);
  });

  it('a restarted pull forgets the parts of the earlier one', () => {
    const { pulls, id } = startedPull();
    take(pulls, id, [part(0), part(1)], undefined, true);
    const again = pulls.onOffer('h', 1, 5000);
    expect(take(pulls, again?.id ?? -1, [part(2)]).ack.entries).toEqual([]);
  });
});

describe('timeouts', () => {
  it('a silent pull is abandoned after two seconds and restarts at the first key', () => {
    const { pulls, id } = startedPull();
    pulls.onPageMerged('h', page(id, [entry('a')], 'a'), [entry('a')], 500);
    expect(pulls.onOffer('h', 2, 2400)).toBeUndefined();
    const again = pulls.onOffer('h', 2, 2500);
    expect(again).toEqual({ id: id + 2, after: NO_KEY });
    // The delayed page arrives after all.
    expect(pulls.expects('h', page(id + 1, []))).toBe(false);
  });

  it('a pull does not time out while frames keep arriving', () => {
    const { pulls, id } = startedPull();
    for (const ms of [1500, 3000, 4500]) pulls.onPageMerged('h', page(id, [], undefined, true), [], ms);
    expect(pulls.onOffer('h', 1, 6000)).toBeUndefined();
    expect(pulls.onOffer('h', 1, 6500)?.id).toBe(id + 1);
  });
});

describe('the list of hint holders', () => {
  it('the holders are the nodes that offered recently, sorted by name', () => {
    const pulls = new HintPulls(0);
    expect(pulls.holders(0)).toEqual([]);
    pulls.onOffer('h', 3, 0);
    pulls.onOffer('g', 1, 2000);
    expect(pulls.holders(4000)).toEqual(['g', 'h']);
    expect(pulls.holders(6000)).toEqual(['g']);
    expect(pulls.holders(8000)).toEqual([]);
  });

  it('a node that offers zero keys is no longer a holder', () => {
    const pulls = new HintPulls(0);
    pulls.onOffer('h', 3, 0);
    expect(pulls.onOffer('h', 0, 10)).toBeUndefined();
    expect(pulls.holders(10)).toEqual([]);
  });

  it('a node that keeps offering stays a holder during its pull', () => {
    const pulls = new HintPulls(0);
    for (let ms = 0; ms <= 9000; ms += 1000) pulls.onOffer('h', 3, ms);
    expect(pulls.holders(12_000)).toEqual(['h']);
  });
});
