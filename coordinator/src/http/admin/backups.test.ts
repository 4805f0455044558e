import { backupsSchema, clusterBackupsSchema } from '@circlet/shared/api/backups.ts';
import { beginChange } from '@circlet/shared/placement/change.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import { AdminTest } from '../../../testing/admin-app.ts';
import { problemOfResponse } from '../../../testing/app.ts';
import { nodeReport, TOPOLOGY } from '../../../testing/memory-port.ts';

const BEGUN_MS = Date.parse('2026-12-17T06:00:00Z');
const RUNNING = {
  status: 'running',
  startedMs: BEGUN_MS,
  copied: 5,
  total: 9,
  reason: '',
  lastCompleteMs: 0,
} as const;
const ACTIVE: Topology = {
  ...TOPOLOGY,
  members: TOPOLOGY.members.map((member) => ({ ...member, state: 'active' as const })),
};

function withBackups(): AdminTest {
  const test = new AdminTest();
  test.setTopology(ACTIVE);
  test.cluster.status.set('node-1', { reachable: true, lastReport: nodeReport({ backup: RUNNING }) });
  test.cluster.status.set('node-2', { reachable: true, lastReport: nodeReport({}) });
  test.cluster.status.set('node-3', { reachable: false, lastReport: nodeReport({ backup: RUNNING }) });
  return test;
}

describe('GET /v1/backups', () => {
  it("the backup list shows each pod's reported status, and unknown for an unreachable pod", async () => {
    const response = await withBackups().send('GET', '/v1/backups');
    expect(response.status).toBe(200);
    const { nodes } = backupsSchema.strict().parse(await response.json());
    expect(nodes.slice(0, 3)).toEqual([
      {
        name: 'node-1',
        status: 'running',
        begun: '2026-12-17T06:00:00.000Z',
        copied: 5,
        of: 9,
        reason: null,
        whole: null,
      },
      { name: 'node-2', status: 'off', begun: null, copied: 0, of: 0, reason: null, whole: null },
      { name: 'node-3', status: 'unknown', begun: null, copied: 0, of: 0, reason: null, whole: null },
    ]);
  });
});

describe('GET /v1/cluster-backups', () => {
  const backup = { name: '2026-12-17T060000Z', nodes: 3, missing: ['node-3'], bytes: 7 };

  it('the list of cluster backups comes from a second node if the first is silent', async () => {
    const test = withBackups();
    test.cluster.status.set('node-2', { reachable: true, lastReport: nodeReport({ backup: RUNNING }) });
    test.backupLists.set('node-1', {
      kind: 'backups',
      backups: [true, false].map((isDegraded) => ({ ...backup, isDegraded })),
      reason: '',
    });
    const response = await test.send('GET', '/v1/cluster-backups');
    expect(clusterBackupsSchema.parse(await response.json())).toEqual({
      backups: [
        { ...backup, complete: false, degraded: true },
        { ...backup, complete: false },
      ],
    });
  });

  it('a node that cannot read the backups causes a 409 with its reason, and never an empty list', async () => {
    const test = withBackups();
    test.backupLists.set('node-1', { kind: 'backups', backups: [], reason: 'access denied' });
    const problem = await problemOfResponse(await test.send('GET', '/v1/cluster-backups'));
    expect(problem).toMatchObject({ status: 409, detail: 'node-1 cannot read the backups: access denied.' });
  });
});

describe('POST /v1/backups/{node}', () => {
  it('a backup request is passed to the named pod and gets 202', async () => {
    const test = withBackups();
    const response = await test.send('POST', '/v1/backups/node-1');
    expect(response.status).toBe(202);
    expect(test.backedUp).toEqual(['node-1']);
  });

  it.each([
    ['node-2', 'start it with --backup-dir'],
    ['node-3', 'is down, not ready or unreachable'],
  ])('a backup request gets 409 for %s, which cannot make a backup', async (name, why) => {
    const test = withBackups();
    const problem = await problemOfResponse(await test.send('POST', `/v1/backups/${name}`));
    expect(problem).toMatchObject({ status: 409, code: 'backup_refused', outcome: 'none' });
    expect(problem.detail).toContain(why);
    expect(test.backedUp).toEqual([]);
  });

  it.each([
    { busFault: 'stalled', reason: 'bus_down' },
    { busFault: 'recovering', reason: 'bus_down' },
    { busFault: undefined, reason: undefined },
  ] as const)(
    'a refusal for a silent pod has the reason $reason if the fault of the bus is $busFault',
    async ({ busFault, reason }) => {
      const test = withBackups();
      test.cluster.busFault = busFault;
      const start = await problemOfResponse(await test.send('POST', '/v1/backups/node-3'));
      const list = await problemOfResponse(await test.send('GET', '/v1/cluster-backups'));
      expect({ start: start.reason, list: list.reason }).toEqual({ start: reason, list: reason });
    },
  );

  it('a backup request gets 409 for a refilling pod, whose data is incomplete', async () => {
    const test = withBackups();
    const by = { name: 'node-9', disk: 'f'.repeat(32), zone: 'z', weight: 1 };
    test.setTopology(beginChange(ACTIVE, { kind: 'replace', name: 'node-1', by, isDead: true }));
    test.cluster.status.set('node-9', { reachable: true, lastReport: nodeReport({ backup: RUNNING }) });
    const problem = await problemOfResponse(await test.send('POST', '/v1/backups/node-9'));
    expect(problem.detail).toContain('is refilling');
  });

  it('a backup request gets 400 for an unknown pod, or with an Origin header', async () => {
    const test = withBackups();
    expect((await test.send('POST', '/v1/backups/nobody')).status).toBe(400);
    expect((await test.send('POST', '/v1/backups/', undefined)).status).toBe(400);
    const page = await test.send('POST', '/v1/backups/node-1', undefined, { origin: 'http://evil.example' });
    expect(page.status).toBe(400);
    expect(test.backedUp).toEqual([]);
  });
});
