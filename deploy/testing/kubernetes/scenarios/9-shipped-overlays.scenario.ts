import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import manifest from '../../../../package.json' with { type: 'json' };
import { startOver } from '../overlay.ts';
import { NAMESPACE, REGISTRY, ROOT, SHARED_CLASS, TAG } from '../settings.ts';
import { sh } from '../shell.ts';

it.for(['dev', 'staging', 'production'])(
  'the overlay %s takes two commands, and stores a value',
  async (name, { skip }) => {
    skip(
      name === 'staging' && SHARED_CLASS === undefined,
      'KUBE_SHARED_CLASS names no ReadWriteMany storage class',
    );
    await startOver();
    onTestFinished(async () => void (await sh('rm -rf deploy')));
    const overlay = `deploy/kustomize/overlays/${name}`;
    // What the README tells its reader to set.
    await sh(`cp -a ${join(ROOT, 'deploy')} .; cd ${overlay}; rm -rf secrets cluster-id
    sed -i -e 's/circlet-${name}$/${NAMESPACE}/; s/# \\(storageClassName:\\) .*/\\1 ${SHARED_CLASS}/; /newName:/d' \\
      -e 's|- name: \\(circlet-.*\\)|&\\n    newName: ${REGISTRY}/\\1|; s/newTag: ${manifest.version}/newTag: "${TAG}"/' *.yaml`);
    await sh(`npm --prefix ${ROOT} run k8s:secrets -- ${overlay}; kubectl apply -k ${overlay}`);
    const stored = await sh(`export CIRCLET_OVERLAY=${overlay}
    circlet wait >&2; circlet put greetings ann hello --replace >&2; circlet get greetings ann`);
    expect(stored).toBe('hello');
  },
);
