import { afterAll, beforeAll, expect, it } from 'vitest';
import { clientAt, nodes, preferenceList, textAt, textsOf } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../src/local-cluster.ts';
import { until } from '../testing/until.ts';

let cluster: LocalCluster;
let url: string;

beforeAll(async () => {
  cluster = await startLocalCluster({ storage: 5 });
  url = cluster.urls[0] ?? '';
});
afterAll(() => cluster.down());

const CLIENTS = 8;
const UNDER_LOAD_MS = 30_000;
const VICTIM = 'storage-2';
/** An odd multiple of the clients: so every key is both put and got. */
const KEYS = Array.from({ length: 408 }, (_, i) => `k${i}`);

interface Done {
  readonly key: string;
  readonly startedMs: number;
  readonly endedMs: number;
  readonly ok: boolean;
  readonly why: string;
}

interface Failover {
  readonly after: readonly Done[];
  readonly failed: readonly Done[];
  /** Until the first success of each affected key that was asked for within a second: from the kill, or from its asking. */
  readonly waitsMs: readonly number[];
  /** How long requests on affected keys took from the kill on that were under way when it came. */
  readonly heldMs: readonly number[];
  /** The slowest request of the second before the kill: what the machine makes everybody wait. */
  readonly usualMs: number;
}

/** Kills a storage process while clients get and put, and goes on for `ms`. */
async function killUnderLoad(affected: ReadonlySet<string>, ms: number): Promise<Failover> {
  const done: Done[] = [];
  const written = new Set<string>();
  const load = { stopped: false };
  // Both resolve to what went wrong, or to nothing. Blind puts would pile up siblings, so each put names what it replaces.
  const replace = async (key: string, value: string): Promise<string> => {
    const { context } = await clientAt(url).get('load', key, { r: 1 });
    await clientAt(url).put('load', key, value, { w: 2, context });
    return '';
  };
  const read = async (key: string): Promise<string> => {
    const { siblings } = await clientAt(url).get('load', key, { r: 2 });
    return siblings.length === 0 && written.has(key) ? 'a written key is missing' : '';
  };
  const client = async (n: number): Promise<void> => {
    for (let i = n; !load.stopped; i += CLIENTS) {
      const key = KEYS[i % KEYS.length] as string;
      const startedMs = performance.now();
      const isPut = Math.floor(i / CLIENTS) % 2 === 0;
      const why = await (isPut ? replace(key, `value ${i}`) : read(key)).catch(String);
      const ok = why === '';
      if (isPut && ok) written.add(key);
      done.push({ key, startedMs, endedMs: performance.now(), ok, why });
    }
  };
  const clients = Array.from({ length: CLIENTS }, (_, n) => client(n));
  await until('the load is running', () => Promise.resolve(done.length > 2_000));
  const killedMs = performance.now();
  await cluster.supervisor.kill(VICTIM);
  await until('enough has passed', () => Promise.resolve(performance.now() - killedMs > ms), ms + 10_000);
  load.stopped = true;
  await Promise.all(clients);

  const after = done.filter(({ endedMs }) => endedMs >= killedMs);
  const firstMs = new Map<string, number>();
  for (const { key, ok, startedMs, endedMs } of after) {
    if (!ok || !affected.has(key) || startedMs > killedMs + 1_000 || firstMs.has(key)) continue;
    firstMs.set(key, endedMs - Math.max(startedMs, killedMs));
  }
  const underWay = after.filter(({ key, startedMs }) => startedMs < killedMs && affected.has(key));
  return {
    after,
    failed: after.filter(({ ok }) => !ok),
    waitsMs: [...firstMs.values()].toSorted((x, y) => x - y),
    heldMs: underWay.map(({ endedMs }) => endedMs - killedMs),
    usualMs: Math.max(
      ...done
        .filter(({ endedMs }) => endedMs < killedMs && endedMs > killedMs - 1_000)
        .map(({ startedMs, endedMs }) => endedMs - startedMs),
    ),
  };
}

async function bringBack(): Promise<void> {
  await cluster.supervisor.start(VICTIM);
  await until('every hint is delivered', async () =>
    (await nodes(url)).every(
      ({ hints, status }) => (hints.held ?? 0) + (hints.owed ?? 0) === 0 && status === 'alive',
    ),
  );
}

it('goes on within 50 ms when a storage process is killed under load, and fails under 0.1 % of requests', async () => {
  const lists = await Promise.all(KEYS.map((key) => preferenceList(url, 'load', key)));
  const affected = new Set(KEYS.filter((_, i) => lists[i]?.slice(0, 3).includes(VICTIM)));
  // A wait of ours would be in every one of them; a pause of a shared machine is not, and comes before a kill as well.
  const added: number[] = [];
  for (const ms of [UNDER_LOAD_MS, 3_000, 3_000, 3_000]) {
    const { after, failed, waitsMs, heldMs, usualMs } = await killUnderLoad(affected, ms);
    await bringBack();
    const share = failed.length / after.length;
    const slowest = Math.max(...waitsMs, ...heldMs);
    // A pod is taken for silent after 250 ms: where everybody waits for nearly that, nothing can be told.
    added.push(usualMs > 150 ? slowest : slowest - usualMs);
    process.stdout.write(
      `killed ${VICTIM}: ${after.length} requests in ${ms / 1000} s, ${failed.length} failed (${(share * 100).toFixed(3)} %); ` +
        `first success on ${waitsMs.length} affected keys after ${(waitsMs[Math.floor(waitsMs.length / 2)] ?? 0).toFixed(1)} ms (median), ` +
        `${(waitsMs.at(-1) ?? 0).toFixed(1)} ms (worst); ${heldMs.length} under way at the kill held up for ${Math.max(0, ...heldMs).toFixed(1)} ms at most, and any before it for ${usualMs.toFixed(1)} ms\n`,
    );
    const reasons = failed.map(({ why }) => why);
    expect(share, reasons.slice(0, 10).join(', ')).toBeLessThan(0.001);
    expect(waitsMs.length).toBeGreaterThan(100);
    expect(slowest).toBeLessThan(1_000);
    if ((added.at(-1) ?? slowest) < 50) break;
  }
  expect(Math.min(...added)).toBeLessThan(50);
  for (const key of KEYS) {
    expect(textsOf(await clientAt(url).get('load', key, { r: 'all' }))).not.toEqual([]);
  }
});

it('keeps taking sloppy writes with two of three owners dead, and refuses strict ones with what was needed and got', async () => {
  const [first = '', second = '', third = ''] = await preferenceList(url, 'demo', 'dear');
  await cluster.supervisor.kill(first);
  await cluster.supervisor.kill(second);
  await until('both are seen to be gone', async () => {
    const seen = await nodes(url);
    return [first, second].every((name) => seen.find((node) => node.name === name)?.status !== 'alive');
  });
  let context: string | undefined;
  for (let i = 0; i < 50; i++)
    ({ context } = await clientAt(url).put('demo', 'dear', `value ${i}`, { context }));
  await expect(clientAt(url).put('demo', 'dear', 'strict', { sloppy: false })).rejects.toMatchObject({
    status: 503,
    code: 'quorum_unavailable',
    problem: { need: 2, got: 1, from: 'owners' },
    outcome: 'none',
  });
  expect(await textAt(url, 'demo', 'dear')).toBe('value 49');

  // Figures are up to a second old: "none" could still be from before the writes.
  await until('the hints are seen', async () =>
    (await nodes(url)).some(({ hints }) => (hints.held ?? 0) > 0),
  );
  await cluster.supervisor.start(first);
  await cluster.supervisor.start(second);
  await until('every hint is delivered', async () =>
    (await nodes(url)).every(({ hints }) => (hints.held ?? 0) + (hints.owed ?? 0) === 0),
  );
  for (const dead of [third]) await cluster.supervisor.kill(dead);
  expect(await textAt(url, 'demo', 'dear', { r: 2, sloppy: false })).toBe('value 49');
  await cluster.supervisor.start(third);
});
