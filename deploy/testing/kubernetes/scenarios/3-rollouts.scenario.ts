import { expect, it } from 'vitest';
import { expectNoFailureDuring, failuresDuring } from '../load.ts';
import { apply, connected, deploy, expectHealthy, startOver } from '../overlay.ts';
import { expectReplaced, expectWaiting, keepDown, pod, pods } from '../pods.ts';
import { NAMESPACE } from '../settings.ts';
import { kubectl, manual, sh } from '../shell.ts';

it('a rollout of coordinators resets no request', async () => {
  await deploy();
  await expectNoFailureDuring(async () => {
    await kubectl('rollout restart deployment/coordinator');
    await expectHealthy();
  });
});

it('a command that is given the overlay outlasts a rollout of coordinators', async () => {
  await deploy();
  const seen = await connected(`node "$CIRCLET_BIN" watch rollout key > seen &
    kubectl -n ${NAMESPACE} rollout restart deployment/coordinator >&2; circlet wait >&2
    kubectl -n ${NAMESPACE} wait --for=delete --timeout=1m $(kubectl -n ${NAMESPACE} get pods | awk '/Terminating/ { print "pod/" $1 }') pod/none >&2
    circlet put rollout key after --replace >&2; timeout 30 sh -c 'until grep after seen; do sleep 0.2; done'; rm seen`);
  expect(seen).toContain('after');
});

it('36 evictions of NATS pods, each as soon as the budget allows, fail no request', {
  timeout: 1_800_000,
}, async () => {
  await deploy();
  await expectNoFailureDuring(async () => {
    for (let count = 0; count < 36; count++) {
      const evicted = await pod(`nats-${count % 3}`);
      const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name: evicted.name } };
      const path = `/api/v1/namespaces/${NAMESPACE}/pods/${evicted.name}/eviction`;
      await expect
        .poll(() => kubectl(`create --raw ${path} -f -`, JSON.stringify(eviction)))
        .toContain('Success');
      await expectReplaced(evicted);
    }
    await expectHealthy();
  });
});

it('a rollout of all pods, seconds after the installation, fails no request', async () => {
  await sh((await startOver()).init);
  await apply();
  await expectHealthy();
  await expectNoFailureDuring(async () => {
    await kubectl('rollout restart statefulset/nats statefulset/storage deployment/coordinator');
    await expectHealthy();
  });
});

it('storage pods that are deleted together take turns', async () => {
  await deploy();
  await expectNoFailureDuring(async () => {
    await manual('delete pod -l', { 'delete pod': 'delete pod --timeout=3m' });
    await expectHealthy();
  });
});

it('a rollout waits while a pod is down', async () => {
  await deploy();
  await expectNoFailureDuring(async () => {
    const release = await keepDown('storage-0');
    await kubectl('rollout restart statefulset/storage');
    await expectWaiting('storage-2', /^storage-0 is down$/);
    await release();
    await expectHealthy();
  });
});

// Kubernetes replaces storage-2 first, also on the way back, when storage-1 may be down.
it.for(['storage-2', 'storage-1'])(
  'applying the good release repairs one that crashes on %s',
  async (victim) => {
    await deploy();
    await expectNoFailureDuring(async () => {
      const crash = `if(process.env.CIRCLET_NAME==='${victim}')process.exit(1)`;
      await apply({ env: { NODE_OPTIONS: `--import=data:text/javascript,${crash}` } });
      await expect.poll(async () => (await pod(victim)).restarts).toBeGreaterThan(0);
      await apply();
      await expectHealthy();
    });
  },
);

it('the override ends a wait, and neither scaling to 0 nor deleting the StatefulSet waits for a turn', async () => {
  await deploy();
  await failuresDuring(async () => {
    const release = await keepDown('storage-0');
    const waiting = await pod('storage-2');
    await kubectl('delete pod storage-2 --wait=false');
    await expectWaiting('storage-2', /^storage-0 is down$/);
    await manual('circlet/stop-now');
    await expectReplaced(waiting);

    await apply({ size: 0 });
    await expect.poll(() => pods('storage'), { timeout: 25_000 }).toEqual([]);
    await release();
    await apply();
    await expectHealthy();

    await kubectl('delete statefulset storage');
    await expect.poll(() => pods('storage'), { timeout: 45_000 }).toEqual([]);
    await apply();
    await expectHealthy();
  });
});
