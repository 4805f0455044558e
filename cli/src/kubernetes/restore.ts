import { usageFailure } from '../output/failure.ts';
import type { Files } from './files.ts';
import { opensPort, type S3Access, s3AccessOf } from './s3-access.ts';
import { UPSTREAM } from './upstream.ts';

/** The folder of an overlay that holds all that `init --restore` adds, so that it is easy to remove afterwards. */
export const RESTORE = 'restore';

/** The cluster backup that a new cluster starts from, and what its pods need to read it. */
export type Source =
  | { readonly kind: 'volume'; readonly backup: string }
  | ({ readonly kind: 's3'; readonly backup: string } & S3Access);

const BACKUP = /^(s3:\/\/[\w.-]+|\/backups)(\/[^/?#\n]+)*\/\d{4}-\d\d-\d\dT\d{6}Z(\.\w+)?$/;

/** Checks the argument of `--restore`. It does not read the backup, which only the pods may be able to reach. */
export function sourceOf(text: string, env: NodeJS.ProcessEnv): Source {
  const backup = text.replace(/\/$/, '');
  // The message does not quote the text, which may hold credentials.
  if (!BACKUP.test(backup))
    throw usageFailure(
      '--restore needs a cluster backup: s3://BUCKET/PREFIX/TIME, or /backups/TIME on a backup volume. "circlet backup --from LOCATION" lists the times.',
    );
  if (backup.startsWith('/')) return { kind: 'volume', backup };
  return { kind: 's3', backup, ...s3AccessOf(env, '/ca/restore/ca.crt') };
}

/** Returns the files of the folder {@link RESTORE}, which is a kustomize component. */
export function restoreFiles(source: Source): Files {
  if (source.kind === 'volume')
    return {
      'kustomization.yaml': header(source.backup.replace('/backups', '/source')) + PATCHES + MOUNTS_CLAIM,
    };
  const { backup, variables, hasKeys, port, authority } = source;
  const parts = [
    header(backup),
    // In the Secret, these would replace all AWS_* variables, including those that give the pod its identity.
    !hasKeys && variables.map(literal).join(''),
    authority !== undefined && '  - name: circlet-restore-ca\n    files: [ca.crt]\n',
    PATCHES,
    port !== 443 && `${opensPort(port)}\n`,
  ];
  return {
    'kustomization.yaml': parts.filter((part) => part !== false).join(''),
    ...(authority !== undefined && { 'ca.crt': authority }),
  };
}

export function notesOnRestore(source: Source): string[] {
  const access =
    source.kind === 'volume'
      ? 'Its pods wait until their namespace has a claim named circlet-backups that holds the backup.'
      : source.hasKeys
        ? 'Its pods read the backup with your AWS_* variables, which are now in the Secret circlet-restore-s3.'
        : 'AWS_ACCESS_KEY_ID is not set, so give the service account "storage" an identity that may read the backup.';
  return [`The cluster starts from ${source.backup}, and makes no backups of its own.`, access];
}

const literal = (setting: string): string => `      - ${JSON.stringify(setting)}\n`;

const header = (backup: string): string => `apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# Fills empty storage pods from another cluster's backup, and writes nothing to its location.
components:
  - ../${UPSTREAM}/kustomize/components/restore
configMapGenerator:
  - name: circlet
    behavior: merge
    literals:
${literal(`RESTORE_FROM=${backup}`)}`;

const PATCHES = `patches:
  - target: { kind: StatefulSet, name: storage }
    patch: |-
      - op: add
        path: /spec/template/spec/initContainers/0/env/-
        value: { name: CIRCLET_NEW_SECRETS, value: "true" }
`;

const MOUNTS_CLAIM = `      - op: add
        path: /spec/template/spec/volumes/-
        value: { name: source, persistentVolumeClaim: { claimName: circlet-backups, readOnly: true } }
      - op: add
        path: /spec/template/spec/initContainers/0/volumeMounts/-
        value: { name: source, mountPath: /source, readOnly: true }
`;
