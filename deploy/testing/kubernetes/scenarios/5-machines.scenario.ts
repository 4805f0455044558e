import { must } from '@circlet/shared/assert.ts';
import { expect, it, onTestFinished } from 'vitest';
import { expectNoFailureDuring, failuresDuring, nodeOfLoad } from '../load.ts';
import { deploy, expectHealthy } from '../overlay.ts';
import { expectWaiting, logged, pod, pods } from '../pods.ts';
import { CLUSTER_SH, IS_OWN_CLUSTER } from '../settings.ts';
import { kubectl, manual, sh } from '../shell.ts';

/** Returns two storage pods whose machines do not run the load. */
async function victims() {
  const spared = await nodeOfLoad();
  const [first, second] = (await pods('storage')).filter(({ node }) => node !== spared);
  const needed = 'two storage pods run on other machines than the load';
  return [must(first, needed), must(second, needed)] as const;
}

it('draining two machines at once fails no request', async () => {
  await deploy();
  const drained = await victims();
  for (const { node = '' } of drained)
    onTestFinished(async () => void (await sh(`kubectl uncordon ${node}`)));
  await expectNoFailureDuring(async () => {
    await Promise.all(drained.map(({ node = '' }) => manual('kubectl drain', { NODE: node })));
    await expectHealthy();
  });
  for (const { name, node } of drained) expect((await pod(name)).node).not.toBe(node);
});

it('a power cut loses no write, and no other pod stops until the lost one is back', async ({ skip }) => {
  skip(!IS_OWN_CLUSTER, "only the harness's own machines can be switched off");
  await deploy();
  const [lost, other] = await victims();
  const NODE = must(lost.node, 'the pod has a machine');
  // Until Kubernetes notices, the Service may send requests to a coordinator on that machine.
  await failuresDuring(async () => {
    await sh(`${CLUSTER_SH} stop-node ${NODE}`);
    onTestFinished(async () => {
      await sh(
        `${CLUSTER_SH} start-node ${NODE}; kubectl wait --for=condition=Ready --timeout=2m node/${NODE}`,
      );
      await manual('uncordon', { NODE });
    });
    await expect
      .poll(async () => (await logged(other.name, 'member_changed')).at(-1))
      .toMatchObject({ member: lost.name, status: 'down' });
    await kubectl(`delete pod ${other.name} --wait=false`);
    await expectWaiting(other.name, new RegExp(`^${lost.name} is down$`));
    await sh(`kubectl wait --for=condition=Ready=Unknown --timeout=2m node/${NODE}`);
  });
  await expectNoFailureDuring(async () => {
    await manual('NoExecute', { NODE });
    await expect.poll(async () => (await pod(other.name)).uid).not.toBe(other.uid);
    await expectHealthy();
  });
});
