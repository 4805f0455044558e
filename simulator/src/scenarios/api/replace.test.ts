import { describe, expect, it } from 'vitest';
import { SimulatedHttp } from '../simulated-http.ts';
import { Story } from '../story.ts';

const PATH = '/v1/kv/bucket/key';
type Headers = Readonly<Record<string, string>>;
const ONCE = { 'idempotency-key': 'once' };
const numbered = (n: number): Headers => ({ 'idempotency-key': 'writer', 'circlet-sequence': `${n}` });
const contextOf = ({ headers }: Response): Headers => ({
  'circlet-context': headers.get('circlet-context') ?? '',
});
const remarksOf = ({ status, headers }: Response): string =>
  [status, ...['replayed', 'superseded', 'warning'].filter((name) => headers.has(`circlet-${name}`))].join(
    ' ',
  );

const put = (app: SimulatedHttp, body: string, headers: Headers = {}, query = '') =>
  app.request(PATH + query, { method: 'PUT', body, headers });
const replace = async (app: SimulatedHttp, body: string, headers: Headers = {}, query = '') =>
  remarksOf(await put(app, body, headers, `?replace=1${query}`));

async function cluster(properties: object = {}) {
  const story = new Story({ seed: 1, siblingsMax: 3, skew: () => ({ monoMs: 0, wallMs: 1.8e12 }) });
  const { world } = story;
  const [p, q] = [new SimulatedHttp(story, 'p'), new SimulatedHttp(story, 'q')];
  await p.request('/v1/buckets/bucket', { method: 'PUT', body: JSON.stringify(properties) });
  for (const app of [p, q]) await app.request(PATH);
  /** Ends all partitions, and returns the values that remain. */
  const values = (): readonly string[] => {
    world.heal();
    world.run(3_000);
    story.untilDrained();
    return story.found(story.get('q', { r: 3 })).values;
  };
  return { story, world, p, q, values };
}

// @rule 43
describe('PUT with replace=1', () => {
  it('a replace creates a key, and overwrites one that is at the sibling limit', async () => {
    const { p, q, values } = await cluster();
    expect(await replace(p, 'a')).toBe('204');
    const plain = [await put(p, 'b'), await put(p, 'c'), await put(p, 'd')];
    expect(plain.map(remarksOf)).toEqual(['204 warning', '204 warning', '409']);
    expect(await replace(q, 'e', ONCE)).toBe('204');
    expect(values()).toEqual(['e']);
  });

  it.each([ONCE, numbered(1)])(
    'a retried replace with %j has the first ETag and a usable context, and undoes no later write',
    async (identity) => {
      const { p, q, values } = await cluster();
      const [first, again] = [
        await put(p, 'X', identity, '?replace=1'),
        await put(q, 'X', identity, '?replace=1'),
      ];
      expect([first, again].map(remarksOf)).toEqual(['204', '204 replayed']);
      expect(again.headers.get('etag')).toBe(first.headers.get('etag'));
      expect(await replace(q, 'X', identity, '&returnvalue=1')).toBe('200 replayed');
      expect(await replace(q, 'other', identity)).toBe('422');
      await put(p, 'Y', contextOf(again));
      const late = await put(q, 'X', identity, '?replace=1');
      expect(remarksOf(late)).toBe('204 replayed superseded');
      expect(await (await p.request(PATH, { headers: contextOf(late) })).text()).toBe('Y');
      await put(p, 'Z', contextOf(late));
      expect(values()).toEqual(['Y', 'Z']);
    },
  );

  it('a put with the context of a replayed replace leaves no older value on an owner that missed the replace', async () => {
    const { story, world, p } = await cluster();
    await replace(p, 'old', {}, '&w=all');
    const lost = world.tap({ to: story.C }, 'drop');
    await replace(p, 'X', ONCE);
    const again = await put(p, 'X', ONCE, '?replace=1');
    lost.stop();
    expect(story.holds(story.C)).toEqual(['old']);
    expect((await put(p, 'Y', contextOf(again), '?pw=all')).status).toBe(204);
    expect(story.holds(story.C)).toEqual(['Y']);
  });

  it('the replaces of a numbered writer leave a bounded history, and a passed number is refused', async () => {
    const { story, p, values } = await cluster();
    for (let n = 1; n <= 30; n++) await replace(p, `${n}`, numbered(n));
    expect(await replace(p, '29', numbered(29))).toBe('409');
    expect(values()).toEqual(['30']);
    expect(story.stateAt(story.A)?.supersededIds.length).toBeLessThanOrEqual(3);
  });

  it('a retry across a partition keeps its value, although the first attempt is replaced on the other side', async () => {
    const { story, world, p, q, values } = await cluster();
    world.partition([story.A, story.D, 'p'], [story.B, story.C, story.E, 'q']);
    world.run(3_000);
    await replace(p, 'X', ONCE);
    await replace(p, 'W');
    await replace(q, 'Y');
    await replace(q, 'X', ONCE);
    expect(values()).toEqual(['W', 'X']);
  });

  it('an attempt that reaches its lead after its own retry and a later put stores nothing', async () => {
    for (const [first, next, expected] of [
      [ONCE, {}, '204 replayed superseded'],
      [numbered(1), numbered(2), '409'],
    ] as const) {
      const { world, p, q, values } = await cluster();
      const held = world.tap({ from: 'p', kind: 'lead' }, 'hold');
      const delayed = replace(p, 'X', first);
      while (held.seen === 0) await q.request(PATH);
      expect(await replace(q, 'X', first)).toBe('204');
      expect(await replace(q, 'Y', next)).toBe('204');
      held.release();
      expect(await delayed).toBe(expected);
      expect(values()).toEqual(['Y']);
    }
  });

  it('simultaneous attempts at one replace store one value, and simultaneous replaces become siblings', async () => {
    const { p, q, values } = await cluster();
    const attempts = await Promise.all([replace(p, 'X', ONCE), replace(q, 'X', ONCE)]);
    expect(attempts.toSorted()).toEqual(['204', '204 replayed']);
    await Promise.all([replace(p, 'Y'), replace(q, 'Z')]);
    expect(values()).toEqual(['Y', 'Z']);
  });

  it('a retry whose first attempt reached one node is acknowledged only with W copies', async () => {
    const { story, world, p } = await cluster();
    const lost = world.tap({ kind: 'merge' }, 'drop');
    for (let i = 0; i < 2; i++) expect(await replace(p, 'X', ONCE, '&r=all&timeout=200')).toMatch(/^50[34]$/);
    lost.stop();
    world.run(3_000);
    expect(await replace(p, 'X', ONCE, '&r=all&pw=all')).toBe('204 replayed');
    expect(story.owners.map((node) => story.holds(node))).toEqual([['X'], ['X'], ['X']]);
  });

  it('a retry waits for the lead that alone has its first attempt, which would otherwise outlive the next replace', async () => {
    const { story, world, p, q, values } = await cluster();
    // The first attempt's coordinator is cut off as soon as the lead has the request.
    const cutOff = () => (world.time.after(0, () => world.isolate('p')), false);
    const watch = world.tap({ from: 'p', kind: 'lead', where: cutOff }, 'watch');
    expect(await replace(p, 'X', numbered(1), '&timeout=200')).toBe('504');
    watch.stop();
    const [lead = ''] = story.owners.filter((node) => story.holds(node).length > 0);
    world.crash(lead);
    world.time.after(2_000, () => world.start(lead));
    expect(await replace(q, 'X', { ...numbered(1), 'circlet-retry': 'true' })).toBe('204 replayed');
    await replace(q, 'Y', numbered(2));
    expect(values()).toEqual(['Y']);
  });

  it.each([2, 3])('with %i owners down, replaces create a key and leave one value', async (down) => {
    const { story, world, p } = await cluster();
    for (const node of story.owners.slice(0, down)) world.crash(node);
    for (let n = 1; n <= 5; n++)
      expect(await replace(p, `${n}`, { ...numbered(n), 'circlet-ttl': '0' })).toBe('204');
    expect(story.holds(story.D)).toEqual(['5']);
  });

  it('a replace takes the place of a delete that only fallbacks hold', async () => {
    const { story, world, p } = await cluster();
    for (const node of story.owners) world.crash(node);
    await p.request(PATH, { method: 'DELETE', headers: contextOf(await put(p, 'X')) });
    await replace(p, 'Y');
    expect(story.stateAt(story.D, 'hints')?.siblings).toMatchObject([{ deleted: false }]);
  });

  it('a fallback leads a replace whose context is truncated, when the owners can only be read', async () => {
    const { story, world, p } = await cluster();
    for (let n = 0; n < 40; n++) await replace(p, 'old', { 'idempotency-key': `${n}` });
    for (const node of story.owners) world.fill(node, true);
    world.run(3_000);
    expect(await replace(p, 'new', ONCE)).toBe('204');
  });

  it('a replace succeeds within its timeout when the lead and another owner have just begun to hang', async () => {
    const { story, world, p } = await cluster();
    await replace(p, 'old', {}, '&w=all');
    for (const node of [story.A, story.C]) world.freeze(node);
    expect(await replace(p, 'new', { ...ONCE, 'circlet-ttl': '0' }, '&timeout=2000')).toBe('204');
    expect(story.holds(story.B)).toEqual(['new']);
  });

  // @rule 44
  it('a replace whose read gets no reply writes nothing', async () => {
    const { world, p, values } = await cluster();
    await replace(p, 'old');
    const lost = world.tap({ kind: 'readReply' }, 'drop');
    expect(await (await put(p, 'X', ONCE, '?replace=1&timeout=500')).json()).toMatchObject({
      outcome: 'none',
    });
    lost.stop();
    expect(values()).toEqual(['old']);
  });

  // @rule 44
  it.each(['sloppy=false&w=1', 'r=quorum', 'pr=2'])(
    'a replace with %s fails while two owners are down',
    async (query) => {
      const { story, world, p } = await cluster();
      for (const node of [story.A, story.B]) world.crash(node);
      world.run(10_000);
      expect(await replace(p, 'X', {}, `&${query}`)).toBe('503');
      expect(story.holds(story.C)).toEqual([]);
    },
  );

  it.each([{}, { reconcile: 'lww' }])(
    'in a bucket with %j, a replace keeps a TTL, and refuses a context and conditions',
    async (properties) => {
      const { p, q } = await cluster(properties);
      const keeping = { ...ONCE, 'circlet-ttl': 'keep' };
      await put(p, 'W');
      expect(await replace(p, 'X', { ...numbered(1), 'circlet-ttl': '60' })).toBe('204');
      expect(await replace(p, 'Y', keeping)).toBe('204');
      expect(await replace(q, 'Y', keeping)).toBe('204 replayed');
      for (const name of ['if-match', 'if-none-match'])
        expect(await replace(p, 'Z', { [name]: '*' })).toBe('400');
      const found = await q.request(PATH);
      expect(await found.text()).toBe('Y');
      expect(found.headers.get('circlet-ttl')).toBe('60');
      expect(await replace(p, 'Z', contextOf(found))).toBe('400');
    },
  );
});

it('a plain put says when it is a replay, and is not warned of an expired sibling', async () => {
  const { world, p, q } = await cluster();
  await put(p, 'brief', { 'circlet-ttl': '1' });
  world.run(2_000);
  expect([await put(p, 'X', ONCE), await put(q, 'X', ONCE)].map(remarksOf)).toEqual(['204', '204 replayed']);
});

it('a get with single=1 ignores deletes and equal values, and reports other siblings as a conflict', async () => {
  const { p, values } = await cluster();
  const get = () => p.request(`${PATH}?single=1`);
  await put(p, 'old');
  await p.request(PATH, { method: 'DELETE' });
  expect((await put(p, 'X', { 'circlet-ttl': '60' })).headers.get('circlet-warning')).toMatch(/^sibling: /);
  await put(p, 'X', { 'circlet-ttl': '90' });
  const one = await get();
  expect(one.status).toBe(200);
  expect(await one.text()).toBe('X');
  expect(one.headers.get('circlet-ttl')).toBe('90');
  expect(remarksOf(await put(p, 'Y', { ...contextOf(one), 'if-match': one.headers.get('etag') ?? '' }))).toBe(
    '204',
  );
  await put(p, 'Y', { 'circlet-meta-by': 'another' });
  const several = await get();
  expect(await several.json()).toMatchObject({ status: 409, code: 'conflict', reason: 'concurrent_writes' });
  await put(p, 'Z', contextOf(several));
  expect(values()).toEqual(['Z']);
});
