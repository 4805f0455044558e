import { afterEach, beforeEach, expect, test } from 'vitest';
import { jsonOf, type Ran, runCli } from '../cli.case.ts';
import { EXIT } from '../exit-codes.ts';
import { FakeServer, problemBody, type Trick } from '../fake-server.case.ts';

/** The fake is the admin listener; it answers in order what the test says. */
let fake: FakeServer;
let answers: Trick[];

beforeEach(async () => {
  fake = await FakeServer.start();
  answers = [];
  fake.trick = () => answers.shift();
});

afterEach(async () => {
  await fake.stop();
});

const answer = (body: unknown, status = 200): Trick => ({ kind: 'answer', status, body });

async function run(args: readonly string[], stdin = ''): Promise<Ran> {
  return await runCli(['hints', ...args], { env: { CIRCLET_ADMIN: fake.url }, stdin });
}

const asked = () =>
  fake.seen.map(({ method, path, body }) => [
    `${method} ${path}`,
    body.length === 0 ? undefined : JSON.parse(body.toString()),
  ]);

const HELD = {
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
      lastError: { code: 'of_tomorrow', agoMs: 61_000 },
    },
  ],
  omitted: 0,
  unheard: [],
};

test('a table of who holds what for whom, and what went wrong', async () => {
  answers = [answer(HELD)];
  expect(await run([])).toEqual({
    code: 0,
    stderr: '',
    stdout: Buffer.from(
      [
        'HOLDER     TARGET  HINTS    BYTES  OLDEST  LAST ERROR',
        'n3 (down)  n1      1,200  3.0 MiB   3d00h  the target is away, 800ms ago',
        'n4         n1          1     90 B      5s  -',
        'n4         n2          1     90 B    20ms  of_tomorrow, 1m01s ago',
        '',
      ].join('\n'),
    ),
  });
  expect(asked()).toEqual([['GET /v1/hints', undefined]]);
});

test('-o json is what the coordinator says', async () => {
  answers = [answer(HELD)];
  expect(jsonOf(await run(['-o', 'json']))).toEqual(HELD);
});

test('says that no node holds hints when every node has reported', async () => {
  answers = [answer({ hints: [], omitted: 0, unheard: [] })];
  expect(await run([])).toEqual({ code: 0, stdout: Buffer.from('no node holds hints\n'), stderr: '' });
});

test('does not say that no node holds hints when a node has not reported', async () => {
  answers = [answer({ hints: [], omitted: 2, unheard: ['n7'] })];
  const ran = await run([]);
  expect([ran.code, ran.stdout.toString()]).toEqual([0, 'unknown whether any node holds hints\n']);
  expect(ran.stderr).toContain('2 younger ones did not fit.');
  expect(ran.stderr).toContain('The coordinator has no current report from n7.');
});

const PAIR = { holder: 'n3', target: 'n1' };
const LOSE = ['lose-data', '--holder', 'n3', '--target', 'n1'];
const SHOWN = { status: 'shown', look: 77, keys: 1_200, bytes: 2_048, oldestAgeMs: 60_000 };
const loss = (status: string, keys: number) => answer({ status, look: 77, keys, bytes: keys });

test('lose-data says what would go, asks, and goes on until it is gone', async () => {
  answers = [
    answer(SHOWN),
    loss('losing', 500),
    answer(problemBody(504, 'timeout', { detail: 'The holder did not answer.' }), 504),
    loss('lost', 1_198),
  ];
  const ran = await run(LOSE, 'n1\n');
  expect(ran.stdout.toString()).toBe(
    'discarded 1,198 hints, 1.2 KiB; 2 were delivered or written to meanwhile\n',
  );
  expect(ran.stderr).toContain('n3 holds 1,200 hints (2.0 KiB, the oldest 1m00s old) for n1.');
  expect(ran.stderr).toContain('Type n1 to discard them: ');
  expect(ran.code).toBe(0);
  expect(asked()).toEqual([
    ['POST /v1/hints/losses', PAIR],
    ['POST /v1/hints/losses/77', PAIR],
    ['POST /v1/hints/losses/77', PAIR],
    ['POST /v1/hints/losses/77', PAIR],
  ]);
});

test.each(['', '\n', 'yes\n', 'n3\n'])('lose-data discards nothing when it is answered %j', async (typed) => {
  answers = [answer(SHOWN)];
  const ran = await run(LOSE, typed);
  expect([ran.code, ran.stdout.length]).toEqual([EXIT.usage, 0]);
  expect(ran.stderr).toContain('nothing was discarded: type the name of the target, or give --yes.');
  expect(fake.seen).toHaveLength(1);
});

test('lose-data --yes does not ask, and says with -o json what was shown and what went', async () => {
  answers = [answer(SHOWN), loss('lost', 1_200)];
  const ran = await run([...LOSE, '--yes', '-o', 'json']);
  expect(ran.stderr).not.toContain('Type');
  expect(jsonOf(ran)).toEqual({
    ...PAIR,
    shown: { keys: 1_200, bytes: 2_048, oldestAgeMs: 60_000 },
    discarded: { keys: 1_200, bytes: 1_200 },
  });
});

test('lose-data has nothing to ask where nothing is held', async () => {
  answers = [answer({ ...SHOWN, keys: 0, bytes: 0, oldestAgeMs: 0 })];
  const ran = await run(LOSE);
  expect([ran.code, ran.stdout.toString(), ran.stderr]).toEqual([0, 'n3 holds nothing for n1\n', '']);
});

test('lose-data says how far it came when the holder forgot what was shown', async () => {
  const refusal = problemBody(409, 'change_refused', {
    detail: 'What was shown is not known any more. Look again.',
  });
  answers = [answer(SHOWN), loss('losing', 500), answer(refusal, 409)];
  const ran = await run([...LOSE, '--yes']);
  expect([ran.code, ran.stdout.length]).toEqual([EXIT.failure, 0]);
  expect(ran.stderr).toContain('500 of 1,200 hints were discarded, the others stay.');
  expect(ran.stderr).toContain(
    'cannot discard the hints: change_refused (409): What was shown is not known any more.',
  );
});
