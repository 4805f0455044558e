import { expect, it } from 'vitest';
import { expectNoFailureDuring } from '../load.ts';
import { apply, circlet, connected, expectHealthy, startOver } from '../overlay.ts';
import { logged, pods } from '../pods.ts';
import { NAMESPACE } from '../settings.ts';
import { commands, deleteNamespace, manual, sh } from '../shell.ts';

it('a faulty first apply is repaired, and deleting the namespace then ends all pods', async () => {
  await sh((await startOver()).init);
  const path = '/spec/template/spec/containers/0/resources/requests/cpu';
  const patch = { op: 'replace', path, value: '1000' };
  await apply({ size: 6, patches: [{ kind: 'StatefulSet', name: 'storage', patch }] });
  await expect.poll(() => pods('storage')).toHaveLength(6);

  // Kubernetes replaces the last pod and waits for it, while that waits for the founders.
  await apply({ size: 6 });
  await expect
    .poll(() => logged('storage-5', 'waiting_for_founders'))
    .toMatchObject([{ absent: 'storage-0,storage-1,storage-2' }]);
  await manual('delete pod -l', { 'delete pod': 'delete pod --timeout=25s' });
  await expectHealthy(6);

  await deleteNamespace(NAMESPACE);
});

it('the first start takes three commands, and spreads the replicas evenly over the zones', async () => {
  const first = await startOver();
  await sh(`${first.init}\n${first.apply}`);
  await expectHealthy(6);
  expect(await connected(commands('circlet put'))).toContain('hello');
  await expectNoFailureDuring(async () => {
    const status = await circlet('status 2>&1');
    expect(status.match(/^UN /gm)).toHaveLength(6);
    expect(status).not.toMatch(/uneven|\bdefault\b/);
  });
});
