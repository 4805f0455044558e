import { writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { selfSigned } from '@circlet/shared/testing/certificate.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { isScaledAway } from './scale.ts';

/** The service account for a mock API server, whose certificate only this account's `ca.crt` trusts. */
const account = temporaryFolder();
let server: Server;
let nextResponse: { status: number; body: unknown };
const requests: string[] = [];

beforeAll(async () => {
  writeFileSync(join(account, 'token'), 'the-token\n');
  writeFileSync(join(account, 'namespace'), 'shop');
  server = createServer(selfSigned(account), (request, response) => {
    requests.push(`${request.headers.authorization} ${request.url}`);
    response.writeHead(nextResponse.status).end(JSON.stringify(nextResponse.body));
  });
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve);
  });
});

afterAll(() => {
  server.close();
});

const check = (pod: string, status: number, body: unknown) => {
  nextResponse = { status, body };
  const port = `${(server.address() as AddressInfo).port}`;
  return isScaledAway(pod, { host: '127.0.0.1', port, account });
};

it.each([
  ['storage-2', { spec: { replicas: 3 } }, false],
  ['storage-3', { spec: { replicas: 3 } }, true],
  ['storage-0', { spec: { replicas: 0 } }, false],
  ['storage-2', { spec: { replicas: 1 } }, true],
  ['storage-4', { spec: { replicas: 3, ordinals: { start: 2 } } }, false],
  ['storage-5', { spec: { replicas: 3, ordinals: { start: 2 } } }, true],
  ['storage-3', { metadata: { deletionTimestamp: '2026-12-23T00:00:00Z' }, spec: { replicas: 3 } }, false],
])('pod %s with StatefulSet %j counts as scaled away: %s', async (pod, body, isGone) => {
  expect(await check(pod, 200, body)).toBe(isGone);
  expect(requests.at(-1)).toBe('Bearer the-token /apis/apps/v1/namespaces/shop/statefulsets/storage');
});

it('the scale check throws rather than guessing when the API gives no replica count', async () => {
  await expect(check('storage-1', 403, {})).rejects.toThrow('answered 403');
  await expect(check('storage-1', 200, {})).rejects.toThrow('no replica count');
  await expect(check('lonely', 200, {})).rejects.toThrow('not the name of a StatefulSet pod');
});
