import { expect, it } from 'vitest';
import { expectNoFailureDuring } from '../load.ts';
import { apply, deploy, expectHealthy } from '../overlay.ts';
import { keepDown, logged } from '../pods.ts';

it('scaling down waits for a pod that is down, and scaling up and down fails no request', async () => {
  await deploy({ size: 6 });
  await expectNoFailureDuring(async () => {
    const release = await keepDown('storage-0');
    await apply({ size: 3 });
    await expect
      .poll(async () =>
        JSON.stringify(await Promise.all([3, 4, 5].map((i) => logged(`storage-${i}`, 'draining')))),
      )
      .toContain('waits for storage-0');
    await release();
    await expectHealthy(3);
    // These pods find the volumes that they left.
    await apply({ size: 6 });
    await expectHealthy(6);
  });
});
