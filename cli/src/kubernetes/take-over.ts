import { hash } from 'node:crypto';
import { appendFileSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { EXIT } from '../output/exit-codes.ts';
import { Failure } from '../output/failure.ts';
import { writeOutputFile } from '../output/output-file.ts';
import { shellWord } from '../output/shell.ts';
import { say, sayWarning } from '../output/terminal.ts';
import {
  type ClusterSecrets,
  GATEWAY_CA,
  HANDED_OUT,
  KEEP_ANNOTATIONS,
  SAVED,
} from './cluster/cluster-secrets.ts';
import { decode, kubectlGet, kubectlPatch } from './cluster/kubectl.ts';
import { CLUSTER_ID, clusterIdOf, FILES, filesOf, LAYOUT, withFiles } from './cluster/layout.ts';
import { readText } from './files.ts';
import { Kustomization } from './kustomization.ts';
import { readSecrets, secretsInContext } from './open-secrets.ts';
import { BACKUP_CLAIM, backupClaim, NAMESPACE_FILE } from './overlay.ts';
import { PROGRESS } from './rotation/progress.ts';
import type { Changes } from './secret-store.ts';
import { SecretsFolder } from './secrets-folder.ts';
import {
  applicationFile,
  applicationSecret,
  applicationSecretName,
  isOperators,
  tokenFile,
  tokensIn,
} from './tokens.ts';
import { UPSTREAM } from './upstream.ts';

/**
 * An overlay of 0.7.0 lists its namespace, its backup claim, and perhaps its secrets, so that deleting it would delete them.
 * This leaves them to the cluster, and takes them out of the overlay. Each step can be repeated.
 */
export async function takeOver(directory: string): Promise<void> {
  const overlay = Kustomization.read(directory);
  const secrets = overlay.generatedBy('secretGenerator').filter((name) => name in LAYOUT);
  const hasNamespace = overlay.listed('resources', NAMESPACE_FILE) !== undefined;
  const hasClaim = existsSync(join(directory, UPSTREAM, 'kustomize', 'components', 'backup', 'volume.yaml'));
  if (secrets.length === 0 && !hasNamespace && !hasClaim) return;
  const folder = new SecretsFolder(directory);
  const hasId = existsSync(join(directory, CLUSTER_ID));
  const cluster = hasId ? readSecrets(directory) : ownCluster(folder);
  // Once the cluster keeps the secrets, it refuses those of an overlay, apart from the Ingress's certificate.
  if (cluster.state === undefined) refuseUnapplied(folder, cluster, secrets);
  else if (hasId)
    refuseUnapplied(
      folder,
      cluster,
      secrets.filter((name) => name in cluster.held),
    );
  if (cluster.state === undefined) cluster.takeOver();
  else cluster.reload();
  const applications = applicationsOf(folder, cluster);
  if (Object.keys(applications).length > 0) cluster.change(applications);
  await writeOutputFile(join(directory, CLUSTER_ID), `${cluster.id}\n`, 0o666);

  const { namespace } = overlay;
  releaseClaim(overlay, join(directory, NAMESPACE_FILE));
  if (hasNamespace) release(namespace, 'namespace', namespace);
  for (const name of secrets) if (name in cluster.held) release(namespace, 'secret', name);

  const rest = overlay
    .withoutGenerated('secretGenerator', Object.keys(cluster.held))
    .withoutGenerated('configMapGenerator', cluster.state?.hasGateway === true ? [GATEWAY_CA] : []);
  const index = rest.listed('resources', NAMESPACE_FILE)?.index;
  await rest.with(index === undefined ? [] : [{ path: ['resources', index] }]).save();
  // An edit of these files would seem to succeed. The cluster and saved.json have the same text.
  const copies = FILES.filter(
    (name) =>
      !HANDED_OUT.includes(name) &&
      folder.has(name) &&
      cluster.has(name) &&
      folder.read(name) === cluster.read(name),
  );
  folder.put(Object.fromEntries(copies.map((name) => [name, null])));
  say(
    `${directory} no longer lists its namespace or secrets. Commit it, and keep a copy of ${folder.path(SAVED)}.`,
  );
}

function refusal(why: string): Failure {
  return new Failure(`nothing was changed, because ${why}.`, EXIT.failure);
}

function ownCluster(folder: SecretsFolder): ClusterSecrets {
  const cluster = secretsInContext(folder.directory);
  const where = `the namespace ${cluster.namespace} in kubectl's context`;
  if (cluster.id === undefined)
    throw refusal(
      `${where} holds no cluster. Switch the context, or first run: kubectl apply -k ${shellWord(folder.directory)}`,
    );
  // Of all the secrets, a clone has only the CA's certificate.
  const isOwn = folder.has('cluster')
    ? clusterIdOf(folder.read('cluster')) === cluster.id
    : certificatesIn(folder).some((certificate) => certificatesIn(cluster).includes(certificate));
  if (!isOwn) throw refusal(`${where} holds another cluster. Switch the context`);
  return cluster;
}

function certificatesIn(store: Pick<SecretsFolder, 'has' | 'read'>): string[] {
  const text = store.has('ca.crt') ? store.read('ca.crt').replaceAll(/\s/g, '') : '';
  return text.match(/BEGINCERTIFICATE-+[^-]+/g) ?? [];
}

/** Only the user knows whether a file that differs from its Secret is older or newer. */
function refuseUnapplied(folder: SecretsFolder, cluster: ClusterSecrets, secrets: readonly string[]): void {
  if (cluster.state === undefined && folder.has(PROGRESS))
    throw refusal(`a rotation is under way in ${folder.path('')}. Finish it with the command of 0.7.0`);
  const differing = secrets.flatMap((secret) => {
    const data = cluster.held[secret] ?? {};
    // A clone has ca.crt, so removing it would not be the user's choice.
    const files = filesOf(secret).filter((file) => file !== 'ca.crt' && folder.has(file));
    return files.filter(
      (file) => !isDeepStrictEqual(withFiles(secret, data, { [file]: folder.read(file) }), data),
    );
  });
  if (differing.length > 0)
    throw refusal(
      `these files in ${folder.path('')} differ from the cluster's Secrets: ${differing.join(', ')}. If you made all these changes, apply the overlay. Otherwise move the files away, because an apply would undo a colleague's change. Then run this again`,
    );
}

/** Makes `kubectl apply --prune`, Argo CD and Flux leave an object alone when the overlay no longer lists it. */
function release(namespace: string, kind: string, name: string): void {
  kubectlPatch(namespace, kind, name, {
    metadata: {
      annotations: {
        ...KEEP_ANNOTATIONS,
        'argocd.argoproj.io/compare-options': 'IgnoreExtraneous',
        'kubectl.kubernetes.io/last-applied-configuration': null,
      },
      labels: { 'applyset.kubernetes.io/part-of': null },
    },
  });
}

/** The claim joins the namespace in its file, so that a lost one can be created again. */
function releaseClaim(overlay: Kustomization, file: string): void {
  const { namespace } = overlay;
  const [claim] = kubectlGet(namespace, 'persistentvolumeclaims', BACKUP_CLAIM);
  if (claim !== undefined) release(namespace, 'persistentvolumeclaim', BACKUP_CLAIM);
  else if (!overlay.hasComponent('backup')) return;
  const { storageClassName, resources } = (claim?.spec ?? {}) as {
    storageClassName?: string;
    resources?: { requests: { storage: string } };
  };
  if (!existsSync(file) || !readText(file).includes(BACKUP_CLAIM))
    appendFileSync(file, `\n${backupClaim(namespace, storageClassName, resources?.requests.storage)}`);
}

/** Finds the tokens that "grant" wrote, so that rotations include them: in the folder, or else in their namespaces. */
function applicationsOf(folder: SecretsFolder, cluster: ClusterSecrets): Changes {
  const found: Record<string, string> = {};
  for (const entry of cluster.has('access.json') ? tokensIn(cluster) : []) {
    const { name, sha256 } = entry;
    const file = applicationFile(name);
    if (isOperators(cluster, entry) || cluster.has(file)) continue;
    const isAccepted = (token = ''): boolean => hash('sha256', token.trim(), 'hex') === sha256;
    if (folder.has(tokenFile(name)) && isAccepted(folder.read(tokenFile(name)))) continue;
    if (folder.has(file) && isAccepted(/"CIRCLET_TOKEN": *"(.*?)"/.exec(folder.read(file))?.[1])) {
      found[file] = folder.read(file);
      continue;
    }
    try {
      for (const { metadata, data } of kubectlGet(undefined, 'secrets', applicationSecretName(name))) {
        const token = decode(data?.['CIRCLET_TOKEN']);
        if (isAccepted(token))
          found[file] = applicationSecret(cluster, name, metadata.namespace ?? '', token);
      }
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      sayWarning(`rotations will not update the Secret of ${name}, if it has one: ${error.message}`);
    }
  }
  return found;
}
