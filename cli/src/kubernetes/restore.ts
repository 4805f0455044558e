import { usageFailure } from '../output/failure.ts';
import { type Files, readText } from './files.ts';
import { GITIGNORE } from './secrets.ts';
import { UPSTREAM } from './upstream.ts';

/** The folder of an overlay that holds all that `init --restore` adds, so that it is easy to remove afterwards. */
export const RESTORE = 'restore';

/** The cluster backup that a new cluster starts from, and what its pods need to read it. */
export type Source =
  | { readonly kind: 'volume'; readonly backup: string }
  | {
      readonly kind: 's3';
      readonly backup: string;
      /** Lines of the form `AWS_NAME=VALUE`. */
      readonly variables: readonly string[];
      readonly hasKeys: boolean;
      readonly port: number;
      /** The certificates of a private CA. */
      readonly authority: string | undefined;
    };

const BACKUP = /^(s3:\/\/[\w.-]+|\/backups)(\/[^/?#\n]+)*\/\d{4}-\d\d-\d\dT\d{6}Z(\.\w+)?$/;
const KEYS = ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY'];
const ENDPOINTS = ['AWS_ENDPOINT_URL_S3', 'AWS_ENDPOINT_URL'];
const ADDRESS = ['AWS_REGION', 'AWS_DEFAULT_REGION', ...ENDPOINTS];

/** Checks the argument of `--restore`. It does not read the backup, which only the pods may be able to reach. */
export function sourceOf(text: string, env: NodeJS.ProcessEnv): Source {
  const backup = text.replace(/\/$/, '');
  // The message does not quote the text, which may hold credentials.
  if (!BACKUP.test(backup))
    throw usageFailure(
      '--restore needs a cluster backup: s3://BUCKET/PREFIX/TIME, or /backups/TIME on a backup volume. "circlet backup --from LOCATION" lists the times.',
    );
  if (backup.startsWith('/')) return { kind: 'volume', backup };
  const valueOf = (name: string): string => env[name]?.trim() ?? '';
  const keys = KEYS.filter(valueOf);
  if (keys.length === 1) throw usageFailure(`set both ${KEYS.join(' and ')}, or neither.`);
  const hasKeys = keys.length > 0;
  const names = hasKeys ? [...KEYS, 'AWS_SESSION_TOKEN', ...ADDRESS] : ADDRESS;
  const variables = names.filter(valueOf).map((name) => `${name}=${valueOf(name)}`);
  const bundle = valueOf('AWS_CA_BUNDLE');
  const authority = bundle === '' ? undefined : readText(bundle);
  if (authority !== undefined) variables.push('AWS_CA_BUNDLE=/ca/restore/ca.crt');
  const endpoint = ENDPOINTS.find(valueOf);
  const port = endpoint === undefined ? 443 : portOf(endpoint, valueOf(endpoint));
  return { kind: 's3', backup, variables, hasKeys, port, authority };
}

function portOf(variable: string, url: string): number {
  if (!/^https?:\/\/[^@?#]+$/.test(url) || !URL.canParse(url))
    throw usageFailure(`${variable} must be an http:// or https:// URL without credentials or a query.`);
  return Number(new URL(url).port || (url.startsWith('https') ? 443 : 80));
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
    hasKeys && 'secretGenerator:\n  - name: circlet-restore-s3\n    envs: [secrets/s3.env]\n',
    PATCHES,
    port !== 443 && opensPort(port),
  ];
  return {
    'kustomization.yaml': parts.filter((part) => part !== false).join(''),
    ...(hasKeys && { 'secrets/.gitignore': GITIGNORE, 'secrets/s3.env': `${variables.join('\n')}\n` }),
    ...(authority !== undefined && { 'ca.crt': authority }),
  };
}

export function notesOnRestore(source: Source): string[] {
  const access =
    source.kind === 'volume'
      ? 'Its pods wait until their namespace has a claim named circlet-backups that holds the backup.'
      : source.hasKeys
        ? `Its pods read the backup with your AWS_* variables, which are now in ${RESTORE}/secrets/s3.env. Git ignores that too.`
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

const opensPort = (port: number): string => `  - target: { kind: NetworkPolicy, name: circlet-storage }
    patch: |-
      - { op: add, path: /spec/egress/-, value: { ports: [{ port: ${port} }] } }
`;
