import { randomUUID } from 'node:crypto';
import type { LockBody } from '@circlet/shared/api/locks.ts';
import { expect, it } from 'vitest';
import { clusterForFile } from '../testing/fixtures.ts';

const cluster = await clusterForFile();

it('10,000 acquisitions with new Idempotency-Keys fill the receipts of neither a lock nor its queue', {
  timeout: 600_000,
}, async () => {
  const url = `${cluster.url}/v1/locks/b/k`;
  const send = (method: string, to: string) =>
    fetch(to, { method, headers: { 'idempotency-key': randomUUID() } });
  let lastToken = 0n;
  const work = async () => {
    for (let turn = 0; turn < 2_500; turn++) {
      const { lease, token } = (await (await send('POST', `${url}?wait=60`)).json()) as LockBody;
      expect(BigInt(token)).toBeGreaterThan(lastToken);
      lastToken = BigInt(token);
      expect((await send('DELETE', `${url}?lease=${lease}`)).status).toBe(204);
    }
  };
  await Promise.all([work(), work(), work(), work()]);
  for (const key of ['k', '.circlet-lock-queue:k'])
    expect((await send('PUT', `${cluster.url}/v1/atomic/b/${key}`)).status).toBe(204);
});
