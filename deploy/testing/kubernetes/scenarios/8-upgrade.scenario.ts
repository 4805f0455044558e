import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { previousReleaseIn } from '@circlet/cluster/testing/earlier-release.ts';
import { LAST_RELEASE } from '@circlet/shared/testing/releases.ts';
import { expect, it, onTestFinished } from 'vitest';
import { expectNoFailureDuring } from '../load.ts';
import { apply, expectHealthy, startOver } from '../overlay.ts';
import { pods } from '../pods.ts';
import { OVERLAY, TAG } from '../settings.ts';
import { kubectl, manual, sh } from '../shell.ts';

async function expectRunning(tag: string): Promise<void> {
  await expectHealthy();
  const own = [...(await pods('storage')), ...(await pods('coordinator'))];
  expect(new Set(own.map(({ image }) => image.split(':').at(-1)))).toEqual(new Set([tag]));
}

it(`a cluster upgrades from ${LAST_RELEASE}, and rolls back with the new manifests and then the old ones`, async () => {
  const folder = mkdtempSync(join(tmpdir(), 'circlet-upgrade-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const released = join(previousReleaseIn(folder, LAST_RELEASE), 'bin/circlet.mjs');
  await sh((await startOver()).init.replace(/^circlet/, `${process.execPath} ${released}`));
  const [upstream, kept] = [join(OVERLAY, 'upstream'), join(folder, 'upstream')];
  cpSync(upstream, kept, { recursive: true });
  await apply({ tag: LAST_RELEASE });
  await expectRunning(LAST_RELEASE);
  // For 30 s after the first apply, cached DNS answers may lead to only one NATS server, which the upgrade restarts.
  // The StatefulSet's `minReadySeconds` is longer, so all three can be reached once they count as available.
  await kubectl('wait --for=jsonpath={.status.availableReplicas}=3 --timeout=2m statefulset/nats');

  await expectNoFailureDuring(async () => {
    await manual(
      'kubernetes upgrade',
      { 'upgrade my-cluster': `upgrade my-cluster --tag ${TAG}` },
      'upgrading',
    );
    await expectRunning(TAG);
    await kubectl('rollout status statefulset/nats');
    await apply({ tag: LAST_RELEASE });
    await expectRunning(LAST_RELEASE);
    rmSync(upstream, { recursive: true });
    cpSync(kept, upstream, { recursive: true });
    await apply({ tag: LAST_RELEASE });
    await expectRunning(LAST_RELEASE);
  });
});
