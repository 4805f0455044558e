import type { HintList, HintDiscardStatus } from '@circlet/shared/api/hints.ts';
import { type Fault, respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { allowLoggedErrors } from '@circlet/cluster/testing/logged-errors.ts';
import { expect, test } from 'vitest';
import { type CliResult, jsonOf } from '../../testing/cli.ts';
import { bucket, cluster, problem, proxy, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';
import { EXIT } from '../output/exit-codes.ts';

await useCluster('adminUrl', await clusterForFile({ replicaCount: 4 }));

/** Fakes a response, for states that take days or thousands of hints to reach. */
const fakeResponse = (body: HintList | HintDiscardStatus): Fault => respond(200, body);

async function run(args: readonly string[], stdin?: string): Promise<CliResult> {
  return await callCli(['hints', ...args], { env: { CIRCLET_ADMIN: proxy.url }, stdin });
}

const HELD: HintList = {
  hints: [
    {
      holder: 'n3',
      holderStatus: 'down',
      target: 'n1',
      keys: 1_200,
      bytes: 3 * 1024 * 1024,
      oldestAgeMs: 3 * 86_400_000,
      lastError: { code: 'away', agoMs: 800 },
    },
    {
      holder: 'n4',
      holderStatus: 'alive',
      target: 'n1',
      keys: 1,
      bytes: 90,
      oldestAgeMs: 5_000,
      lastError: null,
    },
    {
      holder: 'n4',
      holderStatus: 'alive',
      target: 'n2',
      keys: 1,
      bytes: 90,
      oldestAgeMs: 20,
      lastError: { code: 'of_tomorrow' as never, agoMs: 61_000 },
    },
  ],
  omitted: 0,
  unheard: [],
};

test('hints prints a table of holders, targets and last delivery errors', async () => {
  proxy.next(fakeResponse(HELD));
  expect(await run([])).toEqual({
    code: 0,
    stderr: '',
    stdout: Buffer.from(
      [
        'HOLDER     TARGET  HINTS    BYTES  OLDEST  LAST ERROR',
        'n3 (down)  n1      1,200  3.0 MiB   3d00h  the target is down, 800ms ago',
        'n4         n1          1     90 B      5s  -',
        'n4         n2          1     90 B    20ms  of_tomorrow, 1m01s ago',
        '',
      ].join('\n'),
    ),
  });
  expect(proxy.calls()).toEqual([['GET /v1/hints', undefined]]);
});

test('hints -o json prints the response of the coordinator', async () => {
  proxy.next(fakeResponse(HELD));
  expect(jsonOf(await run(['-o', 'json']))).toEqual(HELD);
});

test('hints reports that no node holds hints when every node has reported', async () => {
  expect(await run([])).toEqual({ code: 0, stdout: Buffer.from('no node holds hints\n'), stderr: '' });
});

test('hints does not claim that there are none when a node has not reported', async () => {
  proxy.next(fakeResponse({ hints: [], omitted: 0, unheard: ['n7'] }));
  const result = await run([]);
  expect(result.code).toBe(0);
  expect(result.stdout.toString()).toBe('unknown whether any node holds hints\n');
  expect(result.stderr).toContain('The coordinator has no current report from n7.');
});

test('a truncated list of hints warns and exits with 1, even with -o json', async () => {
  proxy.next(fakeResponse({ ...HELD, omitted: 2 }));
  expect(await run(['-o', 'json'])).toMatchObject({
    code: 1,
    stderr: 'circlet: the list omits 2 newer rows that did not fit in the response.\n',
  });
});

const PAIR = { holder: 'n3', target: 'n1' };
const LOSE = ['lose-data', '--holder', 'n3', '--target', 'n1'];
const SHOWN: HintDiscardStatus = {
  status: 'shown',
  look: 77,
  keys: 1_200,
  bytes: 2_048,
  oldestAgeMs: 60_000,
};
const discardResponse = (status: HintDiscardStatus['status'], keys: number) =>
  fakeResponse({ status, look: 77, keys, bytes: keys });

test('lose-data previews the hints, asks for confirmation, and continues until they are discarded', async () => {
  proxy.next(
    fakeResponse(SHOWN),
    discardResponse('losing', 500),
    problem('timeout'),
    discardResponse('lost', 1_198),
  );
  const result = await run(LOSE, 'n1\n');
  expect(result.stdout.toString()).toBe(
    'discarded 1,198 hints, 1.2 KiB; 2 were delivered or written to meanwhile\n',
  );
  expect(result.stderr).toContain('n3 holds 1,200 hints (2.0 KiB, the oldest 1m00s old) for n1.');
  expect(result.stderr).toContain('Type n1 to discard them: ');
  expect(result.code).toBe(0);
  expect(proxy.calls()).toEqual([
    ['POST /v1/hints/losses', PAIR],
    ['POST /v1/hints/losses/77', PAIR],
    ['POST /v1/hints/losses/77', PAIR],
    ['POST /v1/hints/losses/77', PAIR],
  ]);
});

test.each(['', '\n', 'yes\n', 'n3\n'])('lose-data discards nothing when the user types %j', async (typed) => {
  proxy.next(fakeResponse(SHOWN));
  const result = await run(LOSE, typed);
  expect(result.code).toEqual(EXIT.usage);
  expect(result.stdout).toHaveLength(0);
  expect(result.stderr).toContain('nothing was discarded: type the name of the target, or give --yes.');
  expect(proxy.seen).toHaveLength(1);
});

test('lose-data --yes skips the confirmation, and -o json reports the previewed and discarded hints', async () => {
  proxy.next(fakeResponse(SHOWN), discardResponse('lost', 1_200));
  const result = await run([...LOSE, '--yes', '-o', 'json']);
  expect(result.stderr).not.toContain('Type');
  expect(jsonOf(result)).toEqual({
    ...PAIR,
    shown: { keys: 1_200, bytes: 2_048, oldestAgeMs: 60_000 },
    discarded: { keys: 1_200, bytes: 1_200 },
  });
});

test('lose-data needs no confirmation when the holder has no hints for the target', async () => {
  const result = await run(['lose-data', '--holder', 'storage-3', '--target', 'storage-1']);
  expect(result.code).toBe(0);
  expect(result.stdout.toString()).toBe('storage-3 holds no hints for storage-1\n');
  expect(result.stderr).toBe('');
});

test('lose-data reports its progress when the holder invalidates the preview', async () => {
  const refusal = problem('change_refused', {
    detail: 'The preview has expired. Run it again.',
  });
  proxy.next(fakeResponse(SHOWN), discardResponse('losing', 500), refusal);
  const result = await run([...LOSE, '--yes']);
  expect(result.code).toEqual(EXIT.failure);
  expect(result.stdout).toHaveLength(0);
  expect(result.stderr).toContain('500 of 1,200 hints were discarded; the rest remain.');
  expect(result.stderr).toContain('cannot discard the hints: change_refused (409): The preview has expired.');
});

test('hints for a stopped replica are listed, and lose-data discards them', async () => {
  allowLoggedErrors('hints_discarded');
  await cluster.stopReplica('storage-1');
  for (let i = 0; i < 8; i++)
    await fetch(`${cluster.url}/v1/kv/${bucket}/k${i}?w=all`, { method: 'PUT', body: 'v' });
  const held = async () => ((await (await fetch(`${cluster.adminUrl}/v1/hints`)).json()) as HintList).hints;
  await expect.poll(held, { timeout: 20_000 }).not.toEqual([]);
  const [, holder = ''] = /^(storage-\d) +storage-1 +\d/m.exec((await run([])).stdout.toString()) ?? [];
  const result = await run(['lose-data', '--holder', holder, '--target', 'storage-1'], 'storage-1\n');
  expect(result.code).toBe(0);
  expect(result.stdout.toString()).toMatch(/^discarded \d hints?, \d+ B\n$/);
  await expect.poll(held, { timeout: 20_000 }).not.toContainEqual(expect.objectContaining({ holder }));
});
