import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { previousReleaseIn } from '@circlet/cluster/testing/earlier-release.ts';
import { LAST_RELEASE } from '@circlet/shared/testing/releases.ts';
import { expect, it, onTestFinished } from 'vitest';
import { expectNoFailureDuring } from '../load.ts';
import { apply, expectHealthy, keepEdits, startOver } from '../overlay.ts';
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
  const [init = ''] = (await startOver()).init.split('\n');
  await sh(init.replace(/^circlet/, `${process.execPath} ${released}`));
  const [upstream, kept] = [join(OVERLAY, 'upstream'), join(folder, 'upstream')];
  cpSync(upstream, kept, { recursive: true });
  await apply({ tag: LAST_RELEASE });
  // Only an upgraded overlay connects a command.
  for (const workload of ['statefulset/storage', 'deployment/coordinator'])
    await kubectl(`rollout status --timeout=6m ${workload}`);

  await expectNoFailureDuring(async () => {
    await manual(
      'kubernetes upgrade',
      { 'upgrade my-cluster': `upgrade my-cluster --tag ${TAG}` },
      'upgrading',
    );
    keepEdits();
    await expectRunning(TAG);
    await apply({ tag: LAST_RELEASE });
    await expectRunning(LAST_RELEASE);
    rmSync(upstream, { recursive: true });
    cpSync(kept, upstream, { recursive: true });
    await apply({ tag: LAST_RELEASE });
    await expectRunning(LAST_RELEASE);
  });
});
