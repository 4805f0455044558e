import type { ChangeRequest } from '@circlet/shared/api/changes.ts';
import { must } from '@circlet/shared/assert.ts';
import type { Layout } from '../src/layout.ts';
import { changeStatus, clientAt } from './client.ts';
import { until } from './until.ts';

/** Plans and commits a change, runs `meanwhile` as soon as it has begun, and waits until it is complete. */
export async function change(
  { layout }: { readonly layout: Layout },
  request: ChangeRequest,
  meanwhile: () => Promise<void> = async () => {},
): Promise<void> {
  const admin = `http://127.0.0.1:${must(layout.coordinators[0], 'there is a coordinator').adminPort}`;
  const post = async (path: string) => {
    const headers = { 'content-type': 'application/json' };
    const body = JSON.stringify(request);
    // The coordinator waits up to ten seconds for a member.
    const response = await clientAt(admin).request({
      method: 'POST',
      path,
      headers,
      body,
      timeoutMs: 25_000,
    });
    return JSON.parse(Buffer.from(response.body).toString()) as { status: string; digest: string };
  };
  let digest = '';
  await until('the change can be planned', async () => {
    ({ digest } = await post('/v1/changes'));
    return true;
  });
  await until('the change is chosen', async () => (await post(`/v1/changes/${digest}`)).status === 'chosen');
  await meanwhile();
  await until('the change is complete', async () => (await changeStatus(admin)).phase === null, 120_000);
}
