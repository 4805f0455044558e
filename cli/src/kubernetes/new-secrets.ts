import { newToken, RIGHTS } from '../support/new-token.ts';
import { issue, newAuthority, newKey } from './authority.ts';
import { type Certificate, fixedNames } from './certificates.ts';
import { HANDED_OUT, SAVED, savedCopyOf } from './cluster/cluster-secrets.ts';
import { CLUSTER_ID, clusterIdOf } from './cluster/layout.ts';
import { type Files, under } from './files.ts';
import { GITIGNORE, newSecretFiles } from './secrets.ts';

export interface Wanted {
  readonly namespace: string;
  /** Undefined if cert-manager issues them. */
  readonly certificates: readonly Certificate[] | undefined;
  readonly hasGateway: boolean;
  /** Further secrets, such as s3.env. */
  readonly files?: Files;
}

/** Returns the files of an overlay that hold or name the secrets of a new cluster, with an admin token and certificates. */
export async function newClusterFiles({
  namespace,
  certificates,
  hasGateway,
  files: further,
}: Wanted): Promise<Files> {
  const { token, entry } = newToken('admin', ['*'], RIGHTS);
  // With cert-manager, the user may add names to certificates.yaml.
  const authority = await newAuthority(namespace, certificates && fixedNames(certificates));
  const files: Record<string, string> = {
    ...newSecretFiles([entry]),
    ...further,
    token,
    'ca.crt': authority.certificate,
    'ca.key': authority.key,
  };
  for (const certificate of certificates ?? []) {
    const key = newKey();
    files[`${certificate.secret}.key`] = key;
    files[`${certificate.secret}.crt`] = await issue(authority, certificate, key);
  }
  return {
    ...under('secrets', {
      '.gitignore': GITIGNORE,
      [SAVED]: savedCopyOf(namespace, files, hasGateway),
      ...Object.fromEntries(HANDED_OUT.map((name) => [name, files[name] ?? ''])),
    }),
    [CLUSTER_ID]: `${clusterIdOf(files['cluster'])}\n`,
  };
}

export const isSecretPath = (path: string): boolean => path.startsWith('secrets/');
