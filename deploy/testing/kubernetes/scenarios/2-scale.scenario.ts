import { expect, it } from 'vitest';
import { expectNoFailureDuring, fill } from '../load.ts';
import { apply, circlet, deploy, expectHealthy } from '../overlay.ts';
import { keepDown } from '../pods.ts';
import { commands, kubectl, manual } from '../shell.ts';

/** The log of the storage pods that still exist. Any pod that is scaled away may be the first to leave. */
const storageLogs = () => kubectl('logs -l app.kubernetes.io/component=storage --tail=-1 --ignore-errors');

/** It cannot begin with `circlet wait`, which does not return while scaled-away pods wait for a smaller N. */
async function changeReplicas(n: number): Promise<void> {
  const run = (script: string) => manual('CIRCLET_OVERLAY', { 'circlet wait': script });
  const { digest } = JSON.parse(await run(`circlet cluster plan replicas ${n} -o json`));
  await run(commands('plan replicas', { 'replicas 5': `replicas ${n}`, DIGEST: digest }));
}

const replicasNow = async () => JSON.parse(await circlet('status -o json')).cluster.replicas;

it('scaling down waits for a pod that is down, and scaling up and down fails no request', async () => {
  await deploy({ size: 6 });
  await expectNoFailureDuring(async () => {
    const release = await keepDown('storage-0');
    await apply({ size: 3 });
    await expect.poll(storageLogs).toContain('waits for storage-0');
    await release();
    await expectHealthy(3);
    // These pods find the volumes that they left.
    await apply({ size: 6 });
    await expectHealthy(6);
  });
});

// @rule 38
it('N goes from 3 to 5 and back without a failed request, and pods that are scaled away wait for it', async () => {
  await deploy({ size: 6 });
  await fill();
  await expectNoFailureDuring(async () => {
    await changeReplicas(5);
    const literals = ['CIRCLET_REPLICAS=5'];
    await apply({ size: 6, literals });
    await expectHealthy(6);
    expect(await replicasNow()).toBe(5);

    await apply({ size: 3, literals });
    await expect.poll(storageLogs).toContain('would be left for 5 copies');
    await changeReplicas(3);
    await expectHealthy(3);
    expect(await replicasNow()).toBe(3);
  });
});
