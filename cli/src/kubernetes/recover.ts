import { join } from 'node:path';
import { EXIT } from '../output/exit-codes.ts';
import { Failure } from '../output/failure.ts';
import { shellWord } from '../output/shell.ts';
import { say } from '../output/terminal.ts';
import { innerCertificates } from './certificates.ts';
import { ClusterSecrets, SAVED } from './cluster/cluster-secrets.ts';
import { kubectl, requireContext } from './cluster/kubectl.ts';
import { CLUSTER_ID, clusterIdOf, FILES, filesOf } from './cluster/layout.ts';
import { readText } from './files.ts';
import { isConverted, openSecrets } from './open-secrets.ts';
import { usesCertManager } from './renew.ts';
import { PROGRESS } from './rotation/progress.ts';
import { SecretsFolder } from './secrets-folder.ts';
import { SECRETS } from './secrets.ts';

const DATA_FIRST =
  'First recreate the claims or set up a restore, or the pods may create an empty cluster; see "Disaster recovery" in docs/operations/kubernetes.md. Then run:';

/** `circlet kubernetes recover`: fills a lost namespace from a secrets/ that was saved before the move. */
export async function recoverSecrets(directory: string): Promise<string[]> {
  const folder = new SecretsFolder(directory);
  const next = [`kubectl apply -k ${shellWord(directory)}`];
  if (!isConverted(directory)) {
    say(`This overlay still carries its secrets, so its apply creates them. ${DATA_FIRST}`);
    return next;
  }
  requireContext();
  const cluster = new ClusterSecrets(directory);
  if (cluster.state === undefined) {
    const why = cluster.hasClusterKey()
      ? `the namespace ${folder.namespace} in kubectl's context has a cluster's Secrets already`
      : problemOf(folder);
    if (why !== undefined) throw new Failure(`nothing was changed, because ${why}.`, EXIT.failure);
    kubectl(['apply', '-f', join(directory, 'namespace.yaml')]);
    const names = [...FILES, PROGRESS].filter((name) => folder.has(name));
    cluster.seed(Object.fromEntries(names.map((name) => [name, folder.read(name)])));
    say('The secrets are as old as the folder, so repeat any later "grant", "revoke" or "rotate".');
  }
  await openSecrets(directory, 'change');
  say(`The namespace ${folder.namespace} has its Secrets. ${DATA_FIRST}`);
  return next;
}

function problemOf(folder: SecretsFolder): string | undefined {
  if (folder.has(SAVED))
    return `${SAVED} has newer secrets than any file from before the move. Run "kubectl apply -f ${shellWord(join(folder.directory, 'namespace.yaml'))}" and "kubectl create -f ${shellWord(folder.path(SAVED))}"`;
  const certificates = usesCertManager(folder)
    ? filesOf('circlet-ca')
    : innerCertificates(folder.namespace).flatMap(({ secret }) => filesOf(secret));
  const missing = [...new Set([...SECRETS, 'token', ...certificates])].filter((name) => !folder.has(name));
  if (missing.length > 0)
    return `${folder.path('')} lacks ${missing.join(', ')}. Copy your saved files there`;
  return clusterIdOf(folder.read('cluster')) === readText(join(folder.directory, CLUSTER_ID)).trim()
    ? undefined
    : `${folder.path('')} has the secrets of another cluster`;
}
