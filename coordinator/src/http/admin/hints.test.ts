import { hintsSchema, discardSchema } from '@circlet/shared/api/hints.ts';
import { beforeEach, describe, expect, it } from 'vitest';
import type { HintDiscardResponse } from '../../core/admin/operator-requests.ts';
import { hintsFor } from '../../../testing/node-report.ts';
import { AdminTest } from '../../../testing/admin-app.ts';
import { problemOfResponse } from '../../../testing/app.ts';
import { nodeReport } from '../../../testing/memory-port.ts';

let test: AdminTest;
beforeEach(() => {
  test = new AdminTest();
});

const list = async () => hintsSchema.strict().parse(await (await test.send('GET', '/v1/hints')).json());

describe('GET /v1/hints', () => {
  it('the hint list shows holders and targets, oldest first, and the members that have not reported', async () => {
    const { status } = test.cluster;
    const lastFailure = { why: 'away', agoMs: 7 } as const;
    const [young, old] = [
      hintsFor('node-2', { keys: 5, bytes: 50 }),
      hintsFor('node-3', { oldestAgeMs: 9, lastFailure }),
    ];
    status.set('node-1', { reachable: true, lastReport: nodeReport({ hintsHeld: [young, old] }) });
    status.set('node-2', { reachable: true, lastReport: nodeReport({}) });
    status.set('node-3', { reachable: false, lastReport: undefined });
    status.set('node-4', {
      reachable: false,
      lastReport: nodeReport({ hintsHeld: [hintsFor('node-3', { oldestAgeMs: 5 })] }),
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
    expect(omitted).toBe(0);
    expect(unheard).toEqual(['node-3']);
  });

  it('the hint list marks every member as unheard while the coordinator has no NATS', async () => {
    test.cluster.connected = false;
    expect((await list()).unheard).toEqual(['node-1', 'node-2', 'node-3', 'node-4']);
  });

  it('the hint list has at most 1,000 entries and counts the rest', async () => {
    const held = Array.from({ length: 1_500 }, (_, i) => hintsFor('node-2', { oldestAgeMs: i }));
    test.cluster.status.set('node-1', { reachable: true, lastReport: nodeReport({ hintsHeld: held }) });
    const { hints, omitted } = await list();
    expect(hints).toHaveLength(1_000);
    expect(omitted).toBe(500);
    expect(hints.at(-1)?.oldestAgeMs).toBe(500);
  });
});

const PAIR = { holder: 'node-1', target: 'node-2' };
const DISCARD = { kind: 'discard', previewId: 5, keys: 3, bytes: 30, oldestAgeMs: 300 } as const;

describe('POST /v1/hints/losses', () => {
  it('a hint discard is previewed, and then removes the previewed hints', async () => {
    test.discardResponses.push(
      { ...DISCARD, status: 'shown' },
      { ...DISCARD, status: 'losing' },
      { ...DISCARD, status: 'lost' },
    );
    const responses = [];
    for (const path of ['', '/5', '/5']) {
      const response = await test.send('POST', `/v1/hints/losses${path}`, PAIR);
      expect(response.status).toBe(200);
      expect(response.headers.get('cache-control')).toBe('no-store');
      responses.push(discardSchema.strict().parse(await response.json()));
    }
    const sums = { look: 5, keys: 3, bytes: 30 };
    expect(responses).toEqual([
      { status: 'shown', ...sums, oldestAgeMs: 300 },
      { status: 'losing', ...sums },
      { status: 'lost', ...sums },
    ]);
    expect(test.discardRequests).toEqual([undefined, 5, 5].map((previewId) => ({ ...PAIR, previewId })));
  });

  it.each<[HintDiscardResponse, number, string, string | undefined]>([
    [{ ...DISCARD, status: 'outdated' }, 409, 'change_refused', 'outdated'],
    [{ ...DISCARD, status: 'read_only' }, 409, 'change_refused', 'read_only'],
    [{ kind: 'noResponse', why: 'not_ready' }, 503, 'not_ready', undefined],
    [{ kind: 'noResponse', why: 'overloaded' }, 429, 'overloaded', undefined],
    [{ kind: 'noResponse', why: 'unreachable' }, 503, 'quorum_unavailable', undefined],
    [{ kind: 'noResponse', why: 'silent' }, 504, 'timeout', undefined],
    [{ kind: 'noResponse', why: 'internal' }, 500, 'internal', undefined],
  ])('the discard result %j becomes a problem', async (response, status, code, reason) => {
    test.discardResponses.push(response);
    const problem = await problemOfResponse(await test.send('POST', '/v1/hints/losses/5', PAIR));
    expect(problem).toMatchObject({ status, code, ...(reason === undefined ? {} : { reason }) });
  });

  it.each<[string, string, unknown, string, Record<string, string>?]>([
    ['no body', '', '', 'body'],
    ['another field', '', { ...PAIR, all: true }, 'body'],
    ['one name', '', { holder: 'node-1' }, 'body'],
    ['a holder that is not a member', '', { ...PAIR, holder: 'node-9' }, 'holder'],
    ['a target that is not a member', '', { ...PAIR, target: 'node-9' }, 'target'],
    ['a preview id that is not a number', '/all', PAIR, 'look'],
    ['a preview id with too many digits', `/${'9'.repeat(16)}`, PAIR, 'look'],
    ['an Origin header', '', PAIR, 'origin', { origin: 'http://evil.example' }],
  ])(
    'a discard request with %s gets 400 and is not sent to the holder',
    async (_, path, body, reason, headers) => {
      const response = await test.send('POST', `/v1/hints/losses${path}`, body, headers);
      expect(await problemOfResponse(response)).toMatchObject({
        status: 400,
        code: 'invalid_parameter',
        reason,
      });
      expect(test.discardRequests).toEqual([]);
    },
  );
});
