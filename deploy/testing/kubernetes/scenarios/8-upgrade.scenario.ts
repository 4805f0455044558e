import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { expectNoFailureDuring, failuresDuring } from '../load.ts';
import { apply, expectHealthy, startOver, usePreviousManifests } from '../overlay.ts';
import { pods } from '../pods.ts';
import { OVERLAY, PREVIOUS_RELEASE, TAG } from '../settings.ts';
import { kubectl, manual, sh } from '../shell.ts';

async function expectRunning(tag: string): Promise<void> {
  await expectHealthy();
  const own = [...(await pods('storage')), ...(await pods('coordinator'))];
  expect(new Set(own.map(({ image }) => image.split(':').at(-1)))).toEqual(new Set([tag]));
}

async function expectUpgrade(): Promise<void> {
  // The command refuses a copy of the manifests that it did not write.
  rmSync(join(OVERLAY, 'upstream'), { recursive: true });
  const failures = await failuresDuring(async () => {
    await manual(
      'kubernetes upgrade',
      { 'upgrade my-cluster': `upgrade my-cluster --tag ${TAG}` },
      'upgrading',
    );
    await expectRunning(TAG);
  });
  // A coordinator of the previous release closes idle connections at once when it stops.
  expect(failures.filter((failure) => !failure.includes('ECONNRESET'))).toEqual([]);
}

async function applyPrevious(): Promise<void> {
  await apply({ tag: PREVIOUS_RELEASE });
  await expectRunning(PREVIOUS_RELEASE);
}

it(`a cluster upgrades from ${PREVIOUS_RELEASE}, and rolls back with the old manifests`, async () => {
  await sh((await startOver()).init);
  // The previous release has this component under another name.
  await sh("sed -i 's,components/autoscaler$,components/coordinator-hpa,' my-cluster/kustomization.yaml");
  usePreviousManifests();
  await applyPrevious();

  await expectUpgrade();
  await expectNoFailureDuring(async () => {
    await kubectl('rollout status statefulset/nats');
    usePreviousManifests();
    await applyPrevious();
  });
});
