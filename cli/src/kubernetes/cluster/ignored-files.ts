import { isDeepStrictEqual } from 'node:util';
import { shellWord } from '../../output/shell.ts';
import { sayWarning } from '../../output/terminal.ts';
import { INGRESS_FILES } from '../certificates.ts';
import type { Kustomization } from '../kustomization.ts';
import type { SecretsFolder } from '../secrets-folder.ts';
import { type ClusterSecrets, HANDED_OUT } from './cluster-secrets.ts';
import { FILES, filesOf, S3_ENV, secretWith, withFiles } from './layout.ts';

/** Returns the files in secrets/ that look like a Secret's, but that no apply of `kustomization` reads. */
export function ignoredFiles(folder: SecretsFolder, kustomization: Kustomization): string[] {
  const read = [...HANDED_OUT, ...kustomization.generatedBy('secretGenerator').flatMap(filesOf)];
  return FILES.filter((name) => folder.has(name) && !read.includes(name));
}

/** Warns of those files that the cluster does not have. They lie in the subfolder `below`. */
export function warnOfIgnored(
  folder: SecretsFolder,
  cluster: ClusterSecrets,
  names: readonly string[],
  below = '',
): void {
  const overlay = shellWord(folder.directory);
  const pathOf = (name: string): string => shellWord(folder.path(below + name));
  const remedyFor = (name: string): string => {
    if (['access.json', 'cluster', S3_ENV].includes(name))
      return `If it is the newer one, run: circlet kubernetes edit ${overlay} ${name} < ${pathOf(name)}`;
    const [certificate, key] = INGRESS_FILES;
    if (name === certificate || name === key)
      return `If it is the newer one, run: circlet kubernetes renew ${overlay} --ingress-cert ${pathOf(certificate)} --ingress-key ${pathOf(key)}`;
    return 'Only "renew" and "rotate" change that secret.';
  };
  for (const name of names) {
    const secret = secretWith(name) ?? '';
    const data = cluster.held[secret] ?? {};
    if (!isDeepStrictEqual(withFiles(secret, data, { [name]: folder.read(below + name) }), data))
      sayWarning(
        `${pathOf(name)} differs from what the cluster has, and no apply reads it. ${remedyFor(name)}`,
      );
  }
}
