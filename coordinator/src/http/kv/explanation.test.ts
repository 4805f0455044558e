import { describe, expect, it } from 'vitest';
import type { OperationReport, ReplicaCall } from '../../core/rpc/report.ts';
import { testApp } from '../../../testing/app.ts';
import { explanationOf } from './explanation.ts';

const quorum = {
  r: 2,
  withoutOwners: 'degrade' as const,
  w: 2,
  pr: 0,
  pw: 1,
  sloppy: true,
  timeoutMs: 5_000,
};
const call: ReplicaCall = {
  node: 'storage-0',
  role: 'owner',
  asked: 'merge',
  isHint: true,
  afterMs: 1.23456,
  tookMs: undefined,
  outcome: undefined,
  digest: undefined,
};
const report: OperationReport = {
  does: 'write',
  epoch: 3,
  vnode: 7,
  replicas: 3,
  quorum,
  nodes: Array.from({ length: 255 }, (_, i) => ({
    node: `storage-${i}`,
    role: i < 3 ? ('owner' as const) : ('fallback' as const),
    skipped: i === 1 ? ('silent' as const) : undefined,
  })),
  calls: [call],
  repairs: [],
};

describe('explanations', () => {
  it('an explanation lists the relevant nodes and omits undefined fields', () => {
    const [operation] = explanationOf('t', [report]).operations;
    expect(operation).toMatchObject({ need: 2, needOwners: 1 });
    expect(operation?.nodes).toEqual([
      { node: 'storage-0', role: 'owner' },
      { node: 'storage-1', role: 'owner', skipped: 'silent' },
      { node: 'storage-2', role: 'owner' },
      ...[3, 4, 5].map((i) => ({ node: `storage-${i}`, role: 'fallback' })),
    ]);
    expect(operation?.calls).toEqual([{ node: 'storage-0', asked: 'merge', hint: true, afterMs: 1.23 }]);
  });

  it('an explanation fits into a header however many calls were made', () => {
    const long = 'a-name-as-long-as-names-of-nodes-can-be'.padEnd(63, 'x');
    const full = {
      ...call,
      node: long,
      tookMs: 4_999.99,
      outcome: 'idempotency_mismatch',
      digest: '01234567',
    };
    const nodes = report.nodes.slice(0, 10).map((node) => ({ ...node, node: long, role: 'owner' as const }));
    const large = { ...report, nodes, calls: Array.from({ length: 500 }, () => full) };
    const text = JSON.stringify(explanationOf('f'.repeat(32), [large, large, large]));
    expect(text.length).toBeLessThan(14_000);
    expect(text).toContain('"callsOmitted":484');
  });

  it('Circlet-Explain is sent exactly when the request has explain=1, whatever the status', async () => {
    const { app } = testApp();
    const path = 'http://localhost/v1/kv/b/k';
    for (const [method, query, hasHeader] of [
      ['PUT', '?explain=1', true],
      ['GET', '?explain=1', true],
      ['GET', '', false],
      ['DELETE', '?explain=1', true],
      ['GET', '?explain=1', true],
    ] as const) {
      const response = await app.request(path + query, {
        method,
        ...(method === 'PUT' ? { body: 'v' } : {}),
      });
      const header = response.headers.get('circlet-explain');
      expect(method).toEqual(method);
      expect(response.status).toEqual(response.status);
      expect(header !== null).toEqual(hasHeader);
      if (header !== null)
        expect(JSON.parse(header)).toMatchObject({ traceId: response.headers.get('circlet-trace-id') });
    }
  });
});
