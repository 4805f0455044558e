import { expect, it } from 'vitest';
import { AdminTest } from '../../../testing/admin-app.ts';

// @rule 62
it.each([
  [`/v1/changes/${'0'.repeat(32)}`, { verb: 'join', names: ['node-5'] }],
  ['/v1/hints/losses/5', { holder: 'node-1', target: 'node-2' }],
  ['/v1/backups/node-1', {}],
])('POST %s asks nothing of the nodes once its client has gone', async (path, body) => {
  const admin = new AdminTest();
  admin.hasClientGone = true;
  const headers = { 'content-type': 'application/json' };
  const response = await admin.app.request(path, { method: 'POST', headers, body: JSON.stringify(body) });
  expect(await response.json()).toMatchObject({ reason: 'aborted', outcome: 'none' });
  expect([admin.changeRequests, admin.discardRequests, admin.backedUp]).toEqual([[], [], []]);
});
