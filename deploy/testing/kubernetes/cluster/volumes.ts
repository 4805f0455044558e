import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Objects, PATHS } from './objects.ts';

const PROVISIONER = 'kube.test/directory';
/** For each storage class, the label that the nodes which may mount a volume have in common. */
const REACH: Readonly<Record<string, string>> = {
  zonal: 'topology.kubernetes.io/zone',
  local: 'kubernetes.io/hostname',
  shared: 'kubernetes.io/os',
};

/** Gives each claim a directory, and removes those that were released. */
export async function provideVolumes({ all, named, call }: Objects, state: string): Promise<void> {
  for (const { metadata, spec } of all('claims')) {
    const name = `pvc-${metadata.uid}`;
    const key = REACH[spec.storageClassName];
    if (!key || spec.volumeName || metadata.deletionTimestamp || named('volumes', name)) continue;
    const isShared = spec.storageClassName === 'shared';
    // Like a cloud's block storage, the other classes leave a ReadWriteMany claim pending.
    if (!isShared && spec.accessModes.includes('ReadWriteMany')) continue;
    const node = named('nodes', metadata.annotations?.['volume.kubernetes.io/selected-node']);
    const value = isShared ? 'linux' : node?.metadata.labels?.[key];
    if (!value) continue;
    const path = join(state, 'volumes', name);
    mkdirSync(path, { recursive: true });
    await call('POST', PATHS.volumes, {
      metadata: { name, annotations: { 'pv.kubernetes.io/provisioned-by': PROVISIONER } },
      spec: {
        storageClassName: spec.storageClassName,
        accessModes: spec.accessModes,
        capacity: spec.resources.requests,
        persistentVolumeReclaimPolicy: 'Delete',
        claimRef: { namespace: metadata.namespace, name: metadata.name, uid: metadata.uid },
        local: { path },
        nodeAffinity: {
          required: { nodeSelectorTerms: [{ matchExpressions: [{ key, operator: 'In', values: [value] }] }] },
        },
      },
    });
  }
  for (const { metadata, spec, status } of all('volumes')) {
    if (metadata.annotations?.['pv.kubernetes.io/provisioned-by'] !== PROVISIONER) continue;
    if (status.phase !== 'Released' || spec.persistentVolumeReclaimPolicy !== 'Delete') continue;
    rmSync(join(state, 'volumes', metadata.name), { recursive: true, force: true });
    if (!metadata.deletionTimestamp) await call('DELETE', `${PATHS.volumes}/${metadata.name}`);
  }
}
