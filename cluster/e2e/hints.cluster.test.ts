import { must } from '@circlet/shared/assert.ts';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { circlet } from '../testing/circlet.ts';
import { nodes, putValues, textAt } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { until } from '../testing/until.ts';

const KEYS = 300;
const DEAD = 'storage-1';

let cluster: LocalCluster;
let url: string;

beforeAll(async () => {
  cluster = await startLocalCluster({ storage: 5, coordinators: 1, vnodes: 16 });
  url = cluster.urls[0] ?? '';
  await until('all serve', async () => (await nodes(url)).every(({ status }) => status === 'alive'));
});
afterAll(async () => {
  await cluster?.down();
});

interface Pair {
  readonly holder: string;
  readonly target: string;
  readonly keys: number;
  readonly bytes: number;
  readonly lastError: { readonly code: string } | null;
}

const held = async () => (await circlet<{ hints: readonly Pair[] }>(cluster, 'hints')).hints;
const sum = (pairs: readonly Pair[]) => pairs.reduce((total, { keys }) => total + keys, 0);

it('"circlet hints" lists the hints for a dead pod, and "lose-data" discards those of one holder only', async () => {
  await cluster.supervisor.kill(DEAD);
  await until('the pod is reported down', async () =>
    (await nodes(url)).some(({ name, status }) => name === DEAD && status === 'down'),
  );
  await putValues(url, KEYS);
  let pairs: readonly Pair[] = [];
  let sinceMs = Date.now();
  await until('the hint counts are stable', async () => {
    const before = sum(pairs);
    pairs = await held();
    if (sum(pairs) !== before) sinceMs = Date.now();
    // Each pod reports its hints once a second.
    const isStill = before > 0 && Date.now() - sinceMs > 2_000;
    return isStill && pairs.every(({ lastError }) => lastError?.code === 'away');
  });
  expect(new Set(pairs.map(({ target }) => target))).toEqual(new Set([DEAD]));
  expect(pairs.length).toBeGreaterThan(1);

  const [given, ...kept] = pairs;
  const { holder, keys, bytes } = must(given, 'at least one pod holds hints');
  const lost = await circlet(cluster, 'hints', 'lose-data', '--holder', holder, '--target', DEAD, '--yes');
  expect(lost).toMatchObject({ holder, target: DEAD, shown: { keys, bytes }, discarded: { keys, bytes } });
  await until('the holder reports no hints', async () =>
    (await held()).every((pair) => pair.holder !== holder),
  );
  expect(sum(await held())).toBe(sum(kept));

  // The other holders deliver their hints. The discarded writes are still on the other two owners.
  await cluster.supervisor.start(DEAD);
  await until('all hints are delivered', async () => (await held()).length === 0);
  for (let i = 0; i < KEYS; i++) {
    expect(await textAt(url, 'b', `k${i}`)).toBe(`value ${i}`);
  }
}, 120_000);
