import { hash } from 'node:crypto';
import type { Files } from '../files.ts';
import { type Data, decode, encode } from './kubectl.ts';

/**
 * The type of the Secrets that only `circlet kubernetes` writes. A Secret's type cannot change, and kustomize always
 * sets one, so Kubernetes refuses these Secrets from an overlay that generates them. It applies the rest.
 */
export const KEPT = 'circlet/kept';
/** This committed file of an overlay says which cluster has its secrets. */
export const CLUSTER_ID = 'cluster-id';
export const S3_ENV = 's3.env';
export const RESTORE_S3_ENV = 'restore-s3.env';

interface Layout {
  /** The files by their key in the Secret. The key `*` is a file with a line `KEY=VALUE` for each key. */
  readonly files: Files;
  /** Whether pods read it only when they start. */
  readonly needsRestart?: boolean;
  /** The type that other software requires, in place of {@link KEPT}. */
  readonly type?: string;
}

const certificate = (name: string, type = KEPT): Record<string, Layout> => ({
  [name]: { type, files: { 'tls.crt': `${name}.crt`, 'tls.key': `${name}.key`, 'ca.crt': 'ca.crt' } },
});

/** Which Secret holds which files. */
export const LAYOUT: Readonly<Record<string, Layout>> = {
  'circlet-cluster': { files: { secrets: 'cluster' }, needsRestart: true },
  'circlet-nats-storage': { files: { seed: 'storage.seed' }, needsRestart: true },
  'circlet-nats-coordinator': { files: { seed: 'coordinator.seed' }, needsRestart: true },
  'circlet-nats-keys': { files: { 'keys.conf': 'nats-keys.conf' }, needsRestart: true },
  'circlet-backup-s3': { files: { '*': S3_ENV }, needsRestart: true },
  'circlet-restore-s3': { files: { '*': RESTORE_S3_ENV } },
  'circlet-access': { files: { 'access.json': 'access.json' } },
  'circlet-operator': { files: { token: 'token' } },
  'circlet-ca': { files: { 'tls.crt': 'ca.crt', 'tls.key': 'ca.key' } },
  ...certificate('circlet-tls', 'kubernetes.io/tls'),
  ...certificate('circlet-nats-tls'),
  ...certificate('circlet-nats-client-tls'),
  ...certificate('circlet-https'),
};

export const filesOf = (secret: string): string[] => Object.values(LAYOUT[secret]?.files ?? {});

export const FILES = [...new Set(Object.keys(LAYOUT).flatMap(filesOf))];
export const typeOf = (secret: string): string => LAYOUT[secret]?.type ?? KEPT;

export function secretWith(file: string): string | undefined {
  return Object.keys(LAYOUT).find((secret) => filesOf(secret).includes(file));
}

export function filesIn(secrets: Readonly<Record<string, Data>>): Files {
  const files: Record<string, string> = {};
  for (const [secret, layout] of Object.entries(LAYOUT)) {
    const data = secrets[secret];
    if (data === undefined) continue;
    for (const [key, file] of Object.entries(layout.files)) {
      if (key === '*')
        files[file] = Object.entries(data)
          .map(([name, value]) => `${name}=${decode(value)}\n`)
          .join('');
      else if (key in data) files[file] = decode(data[key]);
    }
  }
  return files;
}

/** Returns a Secret's data with those of `files` that belong in it. */
export function withFiles(secret: string, data: Data, files: Files): Data {
  const changed = { ...data };
  for (const [key, file] of Object.entries(LAYOUT[secret]?.files ?? {})) {
    const text = files[file];
    if (text === undefined) continue;
    if (key === '*')
      return Object.fromEntries(
        Object.entries(variablesIn(text)).map(([name, value]) => [name, encode(value)]),
      );
    changed[key] = encode(text);
  }
  return changed;
}

export function variablesIn(text: string): Record<string, string> {
  const lines = text.matchAll(/^[ \t]*([\w.-]+)=(.*)$/gm);
  return Object.fromEntries(Array.from(lines, ([, name = '', value = '']) => [name, value]));
}

/** Names a cluster by the one secret that never changes, without revealing it. */
export function clusterIdOf(secretsFile = ''): string | undefined {
  const key = [...secretsFile.matchAll(/^\s*cluster\s+(\w+)/gm)].at(-1)?.[1];
  return key === undefined
    ? undefined
    : hash('sha256', `cluster-id ${key.toLowerCase()}`, 'hex').slice(0, 16);
}
