import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { expect, it } from 'vitest';
import { sessionServer } from './testing/servers.ts';

const cluster = await clusterForFile();
const RACES = 1_000;
const USERS = 10;

it.each([
  ['with all nodes up', undefined],
  ['when a node stops', 'storage-0'],
])(
  'no logout is undone and no page view fails in 1,000 races between two servers, %s',
  async (name, stopping) => {
    const [one, two] = [await sessionServer(cluster.url, name), await sessionServer(cluster.url, name)];
    let begun = 0;
    /** Requests that found the session although its logout was on its way. */
    let overlaps = 0;
    const user = async () => {
      while (begun < RACES) {
        begun++;
        if (begun === 50 && stopping !== undefined) await cluster.stopReplica(stopping);
        const cookie = await one.login();
        expect(await two.visit('/page', cookie)).toBe('ada');
        const [, ...seen] = await Promise.all([
          one.visit('/logout', cookie),
          two.visit('/page', cookie),
          two.visit('/click', cookie),
        ]);
        if (seen.includes('ada')) overlaps++;
        expect(await two.visit('/page', cookie)).toBe('nobody');
      }
    };
    await Promise.all(Array.from({ length: USERS }, user));
    expect(await one.sessions()).toEqual({});
    expect(one.errors).toEqual([]);
    expect(two.errors).toEqual([]);
    expect(overlaps).toBeGreaterThan(RACES / 2);
  },
);
