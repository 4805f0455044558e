import { connect } from 'node:net';
import { moveSchema, planSchema, progressSchema } from '@circlet/shared/api/changes.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { beginChange, finishChange, switchReads, transfersOf } from '@circlet/shared/placement/change.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import { hintsFor } from '../../../testing/node-report.ts';
import { AdminTest, changeResponse } from '../../../testing/admin-app.ts';
import { problemOfResponse, testApp } from '../../../testing/app.ts';
import { nodeReport, TOPOLOGY } from '../../../testing/memory-port.ts';
import { ADMIN_ROUTES } from '../routes.ts';
import { serveHttp } from '../../server/server.ts';
import { transferStats } from '../cluster/transfer-stats.ts';

const HEX = '0123456789abcdef0123456789abcdef';
const DIGEST = latin1(Buffer.from(HEX, 'hex'));
const JOIN = { verb: 'join', names: ['node-5'] };

/** Four active members, each owning 6 of 8 vnodes, with three replicas. */
const OWNED: Topology = {
  ...TOPOLOGY,
  members: TOPOLOGY.members.map((member) => ({ ...member, state: 'active' as const })),
};
const candidate = { name: 'node-5', disk: 'f'.repeat(32), zone: 'zone-5', weight: 1 };
const JOINING = beginChange(OWNED, { kind: 'join', members: [candidate] });

describe('POST /v1/changes', () => {
  it('a plan lists the transfers and has a digest to commit', async () => {
    const test = new AdminTest();
    test.cluster.status.set('node-1', { reachable: true, lastReport: nodeReport({ bytes: 6_000 }) });
    test.changeResponses.push(changeResponse('planned', { digest: DIGEST, document: JOINING }));
    const response = await test.send('POST', '/v1/changes', JOIN);
    expect(response.status).toBe(200);
    expect(response.headers.get('cache-control')).toBe('no-store');
    const plan = planSchema.strict().parse(await response.json());
    expect(plan).toMatchObject({ status: 'planned', digest: HEX, epoch: 4 });
    expect(plan.transfers.every(({ to }) => to === 'node-5')).toBe(true);
    const vnodes = plan.transfers.reduce((sum, each) => sum + each.vnodes, 0);
    expect(vnodes).toBeGreaterThan(2);
    for (const { from, vnodes: count, bytes } of plan.transfers)
      expect(bytes).toBe(Math.round(count * (from === 'node-1' ? 1_000 : 1_000 / 6)));
    expect(test.changeRequests).toEqual([
      { change: { verb: 'join', names: ['node-5'], weight: 0 }, planDigest: undefined },
    ]);
  });

  it('a plan lists the hints that would be lost with a dead member', async () => {
    const test = new AdminTest();
    const hintsHeld = [
      hintsFor('node-2', { keys: 3, bytes: 300 }),
      hintsFor('node-3', { keys: 1, bytes: 50 }),
    ];
    test.cluster.status.set('node-1', { reachable: false, lastReport: nodeReport({ hintsHeld }) });
    const document = beginChange(OWNED, { kind: 'replace', name: 'node-1', by: candidate, isDead: true });
    test.changeResponses.push(changeResponse('planned', { digest: DIGEST, document }));
    const response = await test.send('POST', '/v1/changes', { verb: 'replace', names: ['node-1', 'node-5'] });
    expect(await response.json()).toMatchObject({ givenUp: [{ node: 'node-1', keys: 4, bytes: 350 }] });
    // A member that died before this coordinator started may hold any number of hints.
    test.cluster.status.set('node-1', { reachable: false, lastReport: undefined });
    test.changeResponses.push(changeResponse('planned', { digest: DIGEST, document }));
    const unheard = await test.send('POST', '/v1/changes', { verb: 'replace', names: ['node-1', 'node-5'] });
    expect(await unheard.json()).toMatchObject({
      givenUp: [{ node: 'node-1', keys: null, bytes: null }],
      waitsFor: [],
    });
  });

  it.each([
    { verb: 'leave', names: ['node-1', 'node-2'] },
    { verb: 'replace', names: ['node-1', 'node-5'] },
    { verb: 'weight', names: ['node-1'], weight: 64 },
    { verb: 'cancel' },
    { verb: 'join', names: Array.from({ length: 32 }, (_, i) => `n${i}`) },
  ])('the change %j is passed to the members', async (change) => {
    const test = new AdminTest();
    test.changeResponses.push(changeResponse('refused', { reason: 'no' }));
    expect((await test.send('POST', '/v1/changes', change)).status).toBe(409);
    expect(test.changeRequests[0]?.change).toMatchObject(change);
  });

  it.each([
    [{}, 'verb'],
    [{ verb: 'destroy', names: ['a'] }, 'verb'],
    [{ verb: 'join' }, 'names'],
    [{ verb: 'join', names: [] }, 'names'],
    [{ verb: 'join', names: ['a', 'a'] }, 'names'],
    [{ verb: 'join', names: ['A'] }, 'names'],
    [{ verb: 'join', names: [''] }, 'names'],
    [{ verb: 'join', names: ['a.b'] }, 'names'],
    [{ verb: 'join', names: ['x'.repeat(64)] }, 'names'],
    [{ verb: 'join', names: [7] }, 'names'],
    [{ verb: 'join', names: Array.from({ length: 33 }, (_, i) => `n${i}`) }, 'names'],
    [{ verb: 'replace', names: ['a'] }, 'names'],
    [{ verb: 'replace', names: ['a', 'b', 'c'] }, 'names'],
    [{ verb: 'weight', names: ['a'] }, 'weight'],
    [{ verb: 'weight', names: ['a'], weight: 0 }, 'weight'],
    [{ verb: 'weight', names: ['a'], weight: 65 }, 'weight'],
    [{ verb: 'weight', names: ['a'], weight: 1.5 }, 'weight'],
    [{ verb: 'weight', names: ['a', 'b'], weight: 1 }, 'names'],
    [{ verb: 'join', names: ['a'], weight: 1 }, 'body'],
    [{ ...JOIN, digest: HEX }, 'body'],
    [{ verb: 'cancel', names: ['a'] }, 'body'],
    ['{"verb": "join", "names": ["a"], "__proto__": {}}', 'body'],
    [[], 'body'],
    ['not JSON', 'body'],
    ['null', 'body'],
    ['['.repeat(30_000), 'body'],
  ])('the change %j gets 400 and is not passed on', async (body, reason) => {
    const test = new AdminTest();
    for (const path of ['/v1/changes', `/v1/changes/${HEX}`]) {
      const response = await test.send('POST', path, body);
      expect(response.status).toBe(400);
      expect(await problemOfResponse(response)).toMatchObject({ code: 'invalid_parameter', reason });
    }
    expect(test.changeRequests).toEqual([]);
  });

  it('a change must be JSON of at most 64 KiB', async () => {
    const test = new AdminTest();
    test.changeResponses.push(changeResponse('refused'));
    const padded = (bytes: number) => JSON.stringify(JOIN).padEnd(bytes, ' ');
    expect((await test.send('POST', '/v1/changes', padded(64 * 1024))).status).toBe(409);
    const large = await test.send('POST', '/v1/changes', padded(64 * 1024 + 1));
    expect(await problemOfResponse(large)).toMatchObject({ status: 413, code: 'value_too_large' });
    const form = await test.send('POST', '/v1/changes', JOIN, { 'content-type': 'multipart/form-data' });
    expect(form.status).toBe(415);
  });
});

describe('POST /v1/changes/{digest}', () => {
  it('a commit gets 202 while the topology is being chosen, then 200 with the epoch', async () => {
    const test = new AdminTest();
    test.changeResponses.push(changeResponse('proposed'), changeResponse('chosen', { epoch: 4 }));
    const proposed = await test.send('POST', `/v1/changes/${HEX}`, JOIN);
    expect(proposed.status).toBe(202);
    expect(progressSchema.strict().parse(await proposed.json())).toEqual({ status: 'proposed', digest: HEX });
    const chosen = await test.send('POST', `/v1/changes/${HEX}`, JOIN);
    expect(chosen.status).toBe(200);
    expect(await chosen.json()).toEqual({ status: 'chosen', digest: HEX, epoch: 4 });
    expect(test.changeRequests.map(({ planDigest }) => planDigest)).toEqual([DIGEST, DIGEST]);
  });

  it.each(['', 'x', HEX.toUpperCase(), `${HEX}0`, `${HEX}/`, `%30${HEX.slice(1)}`])(
    'a commit with the digest %j gets 400',
    async (digest) => {
      const response = await new AdminTest().send('POST', `/v1/changes/${digest}`, JOIN);
      expect(await problemOfResponse(response)).toMatchObject({ status: 400, reason: 'digest' });
    },
  );

  it('a commit that the members refuse gets 409 change_refused with their reason', async () => {
    const test = new AdminTest();
    test.changeResponses.push(
      changeResponse('refused', { reason: 'another change is under way: wait until it is done' }),
    );
    const response = await test.send('POST', `/v1/changes/${HEX}`, JOIN);
    expect(await problemOfResponse(response)).toMatchObject({
      status: 409,
      code: 'change_refused',
      detail: 'The cluster refuses this change: another change is under way: wait until it is done.',
    });
  });
});

describe('no response from the members', () => {
  it.each([
    ['not_ready', 503, 'not_ready', 'none'],
    ['overloaded', 429, 'overloaded', 'none'],
    ['unreachable', 503, 'quorum_unavailable', 'none'],
    ['silent', 504, 'timeout', 'unknown'],
    ['internal', 500, 'internal', 'unknown'],
  ] as const)(
    'a change that fails as %s gets %i, with an outcome only for a commit',
    async (why, status, code, outcome) => {
      const test = new AdminTest();
      test.changeResponses.push({ kind: 'noResponse', why }, { kind: 'noResponse', why });
      const plan = await problemOfResponse(await test.send('POST', '/v1/changes', JOIN));
      expect(plan).toMatchObject({ status, code });
      expect(plan.outcome).toBeUndefined();
      const commit = await problemOfResponse(await test.send('POST', `/v1/changes/${HEX}`, JOIN));
      expect(commit).toMatchObject({ status, code, outcome });
    },
  );
});

describe('replacing a dead member that holds hints', () => {
  const document = beginChange(OWNED, { kind: 'replace', name: 'node-1', by: candidate, isDead: true });
  const REPLACE = { verb: 'replace', names: ['node-1', 'node-5'] };
  const planned = changeResponse('planned', { digest: DIGEST, document });
  const commit = (test: AdminTest, change: object) => test.send('POST', `/v1/changes/${HEX}`, change);

  it.each([
    [4, 'node-1 holds 4 hints'],
    [undefined, 'node-1 holds an unknown number of hints'],
  ])('replacing a member with %s hints is refused without loseData', async (keys, why) => {
    const test = new AdminTest();
    const hintsHeld = keys === undefined ? undefined : [hintsFor('node-2', { keys, bytes: 300 })];
    test.cluster.status.set('node-1', {
      reachable: false,
      lastReport: hintsHeld && nodeReport({ hintsHeld }),
    });
    test.changeResponses.push(planned);
    const refused = await problemOfResponse(await commit(test, REPLACE));
    expect(refused.status).toBe(409);
    expect(refused.code).toBe('change_refused');
    expect(refused.detail).toContain(why);
    expect(test.changeRequests.map(({ planDigest }) => planDigest)).toEqual([undefined]);
    test.changeResponses.push(changeResponse('proposed', {}));
    expect((await commit(test, { ...REPLACE, loseData: true })).status).toBe(202);
    expect(test.changeRequests.at(-1)).toEqual({ change: { ...REPLACE, weight: 0 }, planDigest: DIGEST });
  });

  it('a replacement needs no loseData if the member holds no hints or it was already committed', async () => {
    const test = new AdminTest();
    test.cluster.status.set('node-1', { reachable: false, lastReport: nodeReport({ hintsHeld: [] }) });
    test.changeResponses.push(planned, changeResponse('proposed', {}));
    expect((await commit(test, REPLACE)).status).toBe(202);
    test.changeResponses.push(
      changeResponse('refused', { reason: 'another change is under way' }),
      changeResponse('chosen', { epoch: 9 }),
    );
    expect((await commit(test, REPLACE)).status).toBe(200);
  });

  it.each([
    ['is refused', changeResponse('refused', { reason: 'node-5 does not respond' })],
    [
      'finds the member alive',
      changeResponse('planned', {
        digest: 'x'.repeat(16),
        document: beginChange(OWNED, { kind: 'replace', name: 'node-1', by: candidate, isDead: false }),
      }),
    ],
  ])('hints are not given up unasked if the plan before the commit %s', async (_, replanned) => {
    const test = new AdminTest();
    const hintsHeld = [hintsFor('node-2', { keys: 4, bytes: 300 })];
    test.cluster.status.set('node-1', { reachable: false, lastReport: nodeReport({ hintsHeld }) });
    test.changeResponses.push(replanned, changeResponse('proposed', {}));
    expect((await commit(test, REPLACE)).status).toBe(409);
    expect(test.changeRequests.map(({ planDigest }) => planDigest)).toEqual([undefined]);
  });

  it('a replacement is not committed if planning it times out', async () => {
    const test = new AdminTest();
    test.changeResponses.push({ kind: 'noResponse', why: 'silent' });
    expect((await commit(test, REPLACE)).status).toBe(504);
    expect(test.changeRequests).toHaveLength(1);
  });
});

describe('DELETE /v1/changes', () => {
  it('a cancellation is planned and committed in one request', async () => {
    const test = new AdminTest();
    test.changeResponses.push(
      changeResponse('planned', { digest: DIGEST, document: OWNED }),
      changeResponse('proposed'),
    );
    const response = await test.send('DELETE', '/v1/changes');
    expect(response.status).toBe(202);
    expect(await response.json()).toEqual({ status: 'proposed', digest: HEX });
    const change = { verb: 'cancel', names: [], weight: 0 };
    expect(test.changeRequests).toEqual([
      { change, planDigest: undefined },
      { change, planDigest: DIGEST },
    ]);
  });

  it('a cancellation gets 409 when no change is in progress', async () => {
    const test = new AdminTest();
    test.changeResponses.push(changeResponse('refused', { reason: 'no change is under way' }));
    expect((await test.send('DELETE', '/v1/changes')).status).toBe(409);
  });
});

describe('GET /v1/changes', () => {
  const changeStatus = async (test: AdminTest) =>
    moveSchema.strict().parse(await (await test.send('GET', '/v1/changes')).json());

  it('the change status is empty while nothing moves', async () => {
    const test = new AdminTest();
    test.setTopology(OWNED);
    expect(await changeStatus(test)).toEqual({
      epoch: 3,
      phase: null,
      waitsFor: [],
      full: [],
      transfers: [],
      later: 0,
      nodes: [],
    });
  });

  it('the change status lists members that are not alive even while nothing moves', async () => {
    const test = new AdminTest();
    test.setTopology(OWNED);
    test.cluster.status.set('node-1', { reachable: true, lastReport: nodeReport({ ready: false }) });
    expect(await changeStatus(test)).toMatchObject({ phase: null, waitsFor: ['node-1'] });
  });

  it("the change status shows the move and each receiver's progress", async () => {
    const test = new AdminTest();
    test.setTopology(JOINING);
    expect(await changeStatus(test)).toMatchObject({
      epoch: 4,
      phase: 'filling',
      waitsFor: ['node-5'],
      nodes: [{ name: 'node-5', status: 'down', left: null, of: null, bytes: null }],
    });
    test.cluster.status.set('node-5', {
      reachable: true,
      lastReport: nodeReport({ filling: { left: 3, total: 9, bytes: 77 } }),
    });
    const filling = await changeStatus(test);
    expect(filling.nodes).toEqual([{ name: 'node-5', status: 'alive', left: 3, of: 9, bytes: 77 }]);
    expect(filling.waitsFor).toEqual([]);
    test.setTopology(switchReads(JOINING));
    expect(await changeStatus(test)).toEqual({ ...filling, epoch: 5, phase: 'switching' });
  });

  it('the change status lists receivers with a full disk', async () => {
    const test = new AdminTest();
    test.setTopology(JOINING);
    for (const name of ['node-1', 'node-5'])
      test.cluster.status.set(name, { reachable: true, lastReport: nodeReport({ writable: false }) });
    expect((await changeStatus(test)).full).toEqual(['node-5']);
  });

  it('the change status counts the vnodes that wait for a later wave', async () => {
    const test = new AdminTest();
    // Seven members share 24 copies of 8 vnodes, so the three new members get several copies of some vnodes.
    const newcomers = ['5', '6', '7'].map((n) => ({
      ...candidate,
      name: `node-${n}`,
      disk: n.repeat(32),
      zone: `zone-${n}`,
    }));
    const filling = beginChange(OWNED, { kind: 'join', members: newcomers });
    test.setTopology(filling);
    const { transfers, later } = await changeStatus(test);
    const vnodes = transfers.reduce((sum, each) => sum + each.vnodes, 0);
    expect(vnodes).toBe(transfersOf(filling).length);
    expect(later).toBeGreaterThan(0);
    expect(transfersOf(finishChange(switchReads(filling)))).toHaveLength(later);
  });

  it("the change status shows the refill of a dead member's replacement", async () => {
    const test = new AdminTest();
    test.setTopology(beginChange(OWNED, { kind: 'replace', name: 'node-1', by: candidate, isDead: true }));
    expect(await changeStatus(test)).toMatchObject({
      phase: 'refilling',
      transfers: [{ from: null, to: 'node-5', vnodes: 6, bytes: 1_000 }],
      nodes: [{ name: 'node-5' }],
    });
  });

  it('the change status is 503 while no topology is known', async () => {
    const test = new AdminTest();
    test.cluster.ring = undefined;
    expect((await test.send('GET', '/v1/changes')).status).toBe(503);
  });
});

describe('transfer estimates', () => {
  it('the size of a new copy is estimated from any owner that has reported its size', () => {
    const members = OWNED.members.slice(0, 2);
    const two: Topology = { ...OWNED, members, owners: OWNED.owners.map(() => [0, 1]) };
    const third = beginChange(two, { kind: 'join', members: [candidate] });
    expect(transferStats(third, (name) => (name === 'node-2' ? 800 : undefined))).toEqual([
      { from: null, to: 'node-5', vnodes: 8, bytes: 800 },
    ]);
    expect(transferStats(third, () => undefined)[0]?.bytes).toBeNull();
  });
});

describe('the admin and public listeners', () => {
  it.each(ADMIN_ROUTES)('$method $path is a 404 on the public listener', async (route) => {
    const { app } = testApp();
    const response = await app.request(route.path.replace(/\{.*/, HEX), { method: route.method });
    expect(await problemOfResponse(response)).toMatchObject({ status: 404, code: 'not_found' });
  });

  it.each(['/v1/kv/b/k', '/v1/cluster', '/openapi.json', '/healthz/live'])(
    '%s is a 404 on the admin listener',
    async (path) => {
      expect((await new AdminTest().send('GET', path)).status).toBe(404);
    },
  );

  it.each([
    ['PUT', '/v1/changes', 'GET, HEAD, POST, DELETE'],
    ['GET', `/v1/changes/${HEX}`, 'POST'],
    ['DELETE', `/v1/changes/${HEX}`, 'POST'],
  ])('%s %s is a 405 on the admin listener', async (method, path, allow) => {
    const response = await new AdminTest().send(method, path);
    expect(response.status).toBe(405);
    expect(response.headers.get('allow')).toEqual(allow);
  });

  it('the admin listener rejects changes that have an Origin header', async () => {
    const test = new AdminTest();
    const origin = { origin: 'http://evil.example' };
    const responses = [
      await test.send('POST', '/v1/changes', JOIN, origin),
      await test.send('POST', `/v1/changes/${HEX}`, JOIN, origin),
      await test.send('DELETE', '/v1/changes', undefined, origin),
    ];
    for (const response of responses)
      expect(await problemOfResponse(response)).toMatchObject({ status: 400, reason: 'origin' });
    expect(test.changeRequests).toEqual([]);
  });

  it('the admin listener responds 408 to a body that arrives too slowly', async () => {
    const test = new AdminTest();
    const bounds = { requestTimeoutMs: 200, headersTimeoutMs: 200, checkIntervalMs: 20 };
    const { log } = test.options;
    const server = await serveHttp(test.app, { host: '127.0.0.1', port: 0, log, bounds });
    const socket = connect(server.port, '127.0.0.1');
    let received = '';
    socket.on('data', (chunk) => (received += chunk.toString()));
    socket.write('POST /v1/changes HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n{');
    await new Promise((resolve) => socket.once('close', resolve));
    expect(received).toMatch(/^HTTP\/1\.1 408 /);
    await server.close(0);
  });
});
