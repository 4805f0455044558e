import { hintsSchema, discardSchema } from '@circlet/api/hints.ts';
import { beforeEach, describe, expect, it } from 'vitest';
import type { HintDiscardResponse } from '../../core/admin/operator-requests.ts';
import { hintsFor } from '../../../testing/node-report.ts';
import { AdminTest } from '../../../testing/admin-app.ts';
import { problemOfResponse } from '../../../testing/app.ts';
import { pulse } from '../../../testing/memory-port.ts';

let test: AdminTest;
beforeEach(() => {
  test = new AdminTest();
});

const list = async () => hintsSchema.strict().parse(await (await test.send('GET', '/v1/hints')).json());

describe('GET /v1/hints', () => {
  it('says who holds what for whom, the oldest first, and whom it has not heard', async () => {
    const { status } = test.cluster;
    const lastFailure = { why: 'away', agoMs: 7 } as const;
    const [young, old] = [
      hintsFor('node-2', { keys: 5, bytes: 50 }),
      hintsFor('node-3', { oldestAgeMs: 9, lastFailure }),
    ];
    status.set('node-1', { reachable: true, lastReport: pulse({ hintsHeld: [young, old] }) });
    status.set('node-2', { reachable: true, lastReport: pulse({}) });
    status.set('node-3', { reachable: false, lastReport: undefined });
    status.set('node-4', {
      reachable: false,
      lastReport: pulse({ hintsHeld: [hintsFor('node-3', { oldestAgeMs: 5 })] }),
    });
    const { hints, omitted, unheard } = await list();
    expect(hints).toEqual([
      {
        holder: 'node-1',
        holderStatus: 'alive',
        target: 'node-3',
        keys: 1,
        bytes: 100,
        oldestAgeMs: 9,
        lastError: { code: 'away', agoMs: 7 },
      },
      {
        holder: 'node-4',
        holderStatus: 'down',
        target: 'node-3',
        keys: 1,
        bytes: 100,
        oldestAgeMs: 5,
        lastError: null,
      },
      {
        holder: 'node-1',
        holderStatus: 'alive',
        target: 'node-2',
        keys: 5,
        bytes: 50,
        oldestAgeMs: 0,
        lastError: null,
      },
    ]);
    expect([omitted, unheard]).toEqual([0, ['node-3']]);
  });

  it('lists every member as unheard while the coordinator has no NATS', async () => {
    test.cluster.connected = false;
    expect((await list()).unheard).toEqual(['node-1', 'node-2', 'node-3', 'node-4']);
  });

  it('is bounded, however much is held', async () => {
    const held = Array.from({ length: 1_500 }, (_, i) => hintsFor('node-2', { oldestAgeMs: i }));
    test.cluster.status.set('node-1', { reachable: true, lastReport: pulse({ hintsHeld: held }) });
    const { hints, omitted } = await list();
    expect([hints.length, omitted, hints.at(-1)?.oldestAgeMs]).toEqual([1_000, 500, 500]);
  });
});

const PAIR = { holder: 'node-1', target: 'node-2' };
const TOLD = { kind: 'loss', previewId: 5, keys: 3, bytes: 30, oldestAgeMs: 300 } as const;

describe('POST /v1/hints/losses', () => {
  it('shows what would be lost, and then discards what was shown', async () => {
    test.losses.push(
      { ...TOLD, status: 'shown' },
      { ...TOLD, status: 'losing' },
      { ...TOLD, status: 'lost' },
    );
    const answers = [];
    for (const path of ['', '/5', '/5']) {
      const answer = await test.send('POST', `/v1/hints/losses${path}`, PAIR);
      expect([answer.status, answer.headers.get('cache-control')]).toEqual([200, 'no-store']);
      answers.push(discardSchema.strict().parse(await answer.json()));
    }
    const sums = { look: 5, keys: 3, bytes: 30 };
    expect(answers).toEqual([
      { status: 'shown', ...sums, oldestAgeMs: 300 },
      { status: 'losing', ...sums },
      { status: 'lost', ...sums },
    ]);
    expect(test.lost).toEqual([undefined, 5, 5].map((look) => ({ ...PAIR, look })));
  });

  it.each<[HintDiscardResponse, number, string, string | undefined]>([
    [{ ...TOLD, status: 'outdated' }, 409, 'change_refused', 'outdated'],
    [{ ...TOLD, status: 'read_only' }, 409, 'change_refused', 'read_only'],
    [{ kind: 'untold', why: 'not_ready' }, 503, 'not_ready', undefined],
    [{ kind: 'untold', why: 'overloaded' }, 429, 'overloaded', undefined],
    [{ kind: 'untold', why: 'unreachable' }, 503, 'quorum_unavailable', undefined],
    [{ kind: 'untold', why: 'silent' }, 504, 'timeout', undefined],
    [{ kind: 'untold', why: 'internal' }, 500, 'internal', undefined],
  ])('says what became of it: %j', async (answer, status, code, reason) => {
    test.losses.push(answer);
    const problem = await problemOfResponse(await test.send('POST', '/v1/hints/losses/5', PAIR));
    expect(problem).toMatchObject({ status, code, ...(reason === undefined ? {} : { reason }) });
  });

  it.each<[string, string, unknown, string, Record<string, string>?]>([
    ['no body', '', '', 'body'],
    ['another field', '', { ...PAIR, all: true }, 'body'],
    ['one name', '', { holder: 'node-1' }, 'body'],
    ['a holder that is no member', '', { ...PAIR, holder: 'node-9' }, 'holder'],
    ['a target that is no member', '', { ...PAIR, target: 'node-9' }, 'target'],
    ['a look that is no number', '/all', PAIR, 'look'],
    ['a look of too many digits', `/${'9'.repeat(16)}`, PAIR, 'look'],
    ['a web page', '', PAIR, 'origin', { origin: 'http://evil.example' }],
  ])('asks nobody about %s', async (_, path, body, reason, headers) => {
    const answer = await test.send('POST', `/v1/hints/losses${path}`, body, headers);
    expect(await problemOfResponse(answer)).toMatchObject({ status: 400, code: 'invalid_parameter', reason });
    expect(test.lost).toEqual([]);
  });
});
