import { writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { selfSigned } from '@circlet/shared/testing/certificate.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { KubernetesApi } from './api.ts';

const SET = '/apis/apps/v1/namespaces/shop/statefulsets/storage';
const NAMESPACE = '/api/v1/namespaces/shop';
const PODS = '/api/v1/namespaces/shop/pods?labelSelector=app%3Dcirclet';
const ALL_PODS = '/api/v1/namespaces/shop/pods?labelSelector=';
const DELETED = { deletionTimestamp: '2026-12-23T06:00:00Z', deletionGracePeriodSeconds: 21_600 };

/** The service account for a mock API server, whose certificate only this account's `ca.crt` trusts. */
const account = temporaryFolder();
let server: Server;
/** For each path, a body or the status of a failure. */
let responses: Record<string, object | number>;

beforeAll(async () => {
  writeFileSync(join(account, 'token'), 'the-token\n');
  writeFileSync(join(account, 'namespace'), 'shop');
  server = createServer(selfSigned(account), ({ url = '', headers }, response) => {
    const found = headers.authorization === 'Bearer the-token' ? (responses[url] ?? 500) : 401;
    response.writeHead(typeof found === 'number' ? found : 200).end(JSON.stringify(found));
  });
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve);
  });
});

afterAll(() => {
  server.close();
});

const setWith = (spec: object, rest: object = {}) => ({
  metadata: { generation: 2 },
  spec: {
    replicas: 3,
    selector: { matchLabels: { app: 'circlet' } },
    updateStrategy: { type: 'RollingUpdate' },
    ...spec,
  },
  status: { observedGeneration: 2, updateRevision: 'new' },
  ...rest,
});

function newApi(): KubernetesApi {
  const port = `${(server.address() as AddressInfo).port}`;
  return new KubernetesApi({ host: '127.0.0.1', port, account, spareToken: join(account, 'spare') });
}

function view(changes: typeof responses, pod = 'storage-1', api = newApi()) {
  responses = { [SET]: setWith({}), [NAMESPACE]: { metadata: {} }, [PODS]: { items: [] }, ...changes };
  return api.view(pod);
}

it('the ordinals of a StatefulSet end after its replicas, wherever they start', async () => {
  expect(await view({})).toMatchObject({ name: 'storage', ordinalsEnd: 3, isDeleted: false, pods: [] });
  expect(await view({ [SET]: setWith({ ordinals: { start: 2 } }) })).toMatchObject({ ordinalsEnd: 5 });
});

it.each([
  ['is scaled to 0', { [SET]: setWith({ replicas: 0 }) }],
  ['is in a namespace that is being deleted', { [NAMESPACE]: { metadata: DELETED } }],
])('a StatefulSet that %s is ending', async (_, changes) => {
  expect(await view(changes)).toBe('ending');
});

it('a pod is unplaced if it is Pending or missing, unless it is scaled away', async () => {
  const items = [
    { metadata: { name: 'storage-0' }, spec: {} },
    { metadata: { name: 'storage-1' }, spec: { nodeName: 'a' } },
    { metadata: { name: 'storage-3' }, spec: {} },
  ];
  expect(await view({ [PODS]: { items } })).toMatchObject({ unplaced: ['storage-0', 'storage-2'] });
});

it('an expired token makes the view unknown, unless there is a spare one', async () => {
  writeFileSync(join(account, 'token'), 'expired');
  onTestFinished(() => writeFileSync(join(account, 'token'), 'the-token'));
  expect(await view({})).toBe('unknown');
  writeFileSync(join(account, 'spare'), 'the-token\n');
  expect(await view({})).toMatchObject({ ordinalsEnd: 3 });
});

it('a StatefulSet counts as deleted only if its pods go with it', async () => {
  const deleting = (finalizer: string) => setWith({}, { metadata: { ...DELETED, finalizers: [finalizer] } });
  for (const [set, ownerReferences, isDeleted] of [
    [404, [{}], true],
    [deleting('foregroundDeletion'), [{}], true],
    [404, undefined, false],
    [deleting('orphan'), [{}], false],
  ] as const) {
    const pods = { items: [{ metadata: { name: 'storage-1', ownerReferences } }] };
    expect(await view({ [SET]: set, [PODS]: pods, [ALL_PODS]: pods })).toMatchObject({
      isDeleted,
      pods: [{ name: 'storage-1' }],
    });
  }
});

it('a missing StatefulSet neither starts a drain nor ends one', async () => {
  const api = newApi();
  const missing = () => view({ [SET]: 404, [ALL_PODS]: { items: [] } }, 'storage-3', api);
  expect(await missing()).toMatchObject({ ordinalsEnd: Number.POSITIVE_INFINITY });
  await view({}, 'storage-3', api);
  expect(await missing()).toMatchObject({ ordinalsEnd: 3 });
});

it('what the account may not read is unknown, and the rest is still read', async () => {
  expect(await view({ [NAMESPACE]: 403, [PODS]: 403 })).toEqual({
    name: 'storage',
    ordinalsEnd: 3,
    isDeleted: false,
    unplaced: [],
  });
  expect(await view({ [SET]: 403 })).toBe('unknown');
});

it("a pod's deletion counts from its request, not from the end of its grace period", async () => {
  const metadata = { name: 'storage-0', uid: 'u', annotations: { 'circlet/stop-now': 'true' }, ...DELETED };
  const status = { conditions: [{ type: 'Ready', status: 'True' }] };
  expect(await view({ [PODS]: { items: [{ metadata, status }] } })).toMatchObject({
    pods: [{ isReady: true, mustStopNow: true, deletedAtMs: Date.parse('2026-12-23T00:00:00Z') }],
  });
});

it.each([
  ['an earlier revision', 'old', setWith({}), true],
  ['the newest revision', 'new', setWith({}), false],
  ['a StatefulSet without rollouts', 'old', setWith({ updateStrategy: { type: 'OnDelete' } }), false],
  ['a StatefulSet whose status lags', 'old', setWith({}, { metadata: { generation: 3 } }), false],
  [
    'an ordinal below the partition',
    'old',
    setWith({ updateStrategy: { type: 'RollingUpdate', rollingUpdate: { partition: 1 } } }),
    false,
  ],
])('whether a pod is outdated follows the rollout, for a pod of %s', async (_, revision, set, isOutdated) => {
  const items = [{ metadata: { name: 'storage-0', labels: { 'controller-revision-hash': revision } } }];
  expect(await view({ [SET]: set, [PODS]: { items } })).toMatchObject({ pods: [{ isOutdated }] });
});

it('the view throws rather than guessing when the API gives no result', async () => {
  await expect(view({ [PODS]: 503 })).rejects.toThrow('answered 503');
  await expect(view({ [SET]: {} })).rejects.toThrow('no replica count');
  await expect(view({}, 'lonely')).rejects.toThrow('not the name of a StatefulSet pod');
});
