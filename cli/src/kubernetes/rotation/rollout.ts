import { EXIT } from '../../output/exit-codes.ts';
import { Failure } from '../../output/failure.ts';
import { innerCertificates } from '../certificates.ts';
import {
  type ApiObject,
  decode,
  isReady,
  kubectlGet,
  uses,
  versionPattern,
  versionsOf,
} from '../cluster/kubectl.ts';
import { RELOADED_WITHIN_MS } from '../in-force.ts';
import type { SecretStore } from '../secret-store.ts';
import { applicationsIn } from '../tokens.ts';

/** Why a step has not reached every pod. */
export interface Obstacle {
  /** False if waiting cannot help, because Kubernetes does not have the files. */
  readonly isApplied: boolean;
  readonly reason: string;
}

interface Expected {
  readonly secret: string;
  readonly data: Readonly<Record<string, string>>;
  /** Whether a pod that mounts the Secret notices a change. */
  readonly isReloaded: boolean;
}

const OF_NATS = [
  { secret: 'circlet-nats-keys', key: 'keys.conf', file: 'nats-keys.conf' },
  { secret: 'circlet-nats-storage', key: 'seed', file: 'storage.seed' },
  { secret: 'circlet-nats-coordinator', key: 'seed', file: 'coordinator.seed' },
];

/** Asks Kubernetes whether every pod, also of the applications, uses the changed files, apart from the access file. */
export function obstacles(store: SecretStore, changed: readonly string[], restartsNats: boolean): Obstacle[] {
  const sources = [
    ...OF_NATS.map((each) => ({ ...each, isReloaded: false })),
    { secret: 'circlet-operator', key: 'token', file: 'token', isReloaded: false },
    ...innerCertificates(store.namespace).flatMap(({ secret }) => {
      const isReloaded = !(restartsNats && secret === 'circlet-nats-tls');
      return [
        { secret, key: 'ca.crt', file: 'ca.crt', isReloaded },
        { secret, key: 'tls.crt', file: `${secret}.crt`, isReloaded },
      ];
    }),
  ];
  const own = contentsOf(store.namespace);
  const found = sources
    .filter(({ file }) => changed.includes(file))
    .flatMap(({ key, file, ...rest }) => obstaclesIn(own, { ...rest, data: { [key]: store.read(file) } }));
  for (const { file, secret } of applicationsIn(store)) {
    if (!changed.includes(file)) continue;
    const { namespace, name } = secret.metadata;
    found.push(
      ...obstaclesIn(contentsOf(namespace, name), {
        secret: name,
        data: secret.stringData,
        // Clients read a token's file again, but take the CA at their start.
        isReloaded: !changed.includes('ca.crt'),
      }),
    );
  }
  return found;
}

interface Contents {
  readonly namespace: string;
  readonly secrets: readonly ApiObject[];
  readonly pods: readonly ApiObject[];
}

function contentsOf(namespace: string, secret?: string): Contents {
  try {
    const [secrets, pods] = [kubectlGet(namespace, 'secrets', secret), kubectlGet(namespace, 'pods')];
    return {
      namespace,
      secrets,
      pods: pods.filter(({ status }) => status?.phase !== 'Succeeded' && status?.phase !== 'Failed'),
    };
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    throw new Failure(
      `kubectl cannot list the Secrets and pods in ${namespace}. ${error.message} If you have checked the pods yourself, give --applied STEP instead of --continue.`,
      EXIT.failure,
    );
  }
}

function obstaclesIn({ namespace, secrets, pods }: Contents, expected: Expected): Obstacle[] {
  const current = versionsOf(expected.secret, secrets).filter((each) => holds(each, expected.data));
  if (current.length === 0)
    return [
      { isApplied: false, reason: `the Secret ${namespace}/${expected.secret} does not have its files` },
    ];
  return pods
    .filter((pod) => uses(pod.spec, versionPattern(expected.secret)))
    .flatMap((pod) => {
      const lag = lagOf(
        pod,
        current.find(({ metadata }) => uses(pod.spec, metadata.name)),
        expected,
      );
      return lag === undefined
        ? []
        : [{ isApplied: true, reason: `the pod ${namespace}/${pod.metadata.name} ${lag}` }];
    });
}

function lagOf(pod: ApiObject, secret: ApiObject | undefined, expected: Expected): string | undefined {
  if (secret === undefined) return 'has not been replaced yet';
  const { name, creationTimestamp, managedFields = [] } = secret.metadata;
  const changedMs = Math.max(
    ...[creationTimestamp, ...managedFields.flatMap(({ time }) => time ?? [])].map(Date.parse),
  );
  if (Date.parse(pod.metadata.creationTimestamp) < changedMs) {
    if (pod.metadata.labels?.['app.kubernetes.io/component'] === 'backup')
      return 'has not finished its backup';
    if (!expected.isReloaded || readsOnce(pod, name)) return `needs a restart to read ${name}`;
    if (Date.now() < changedMs + RELOADED_WITHIN_MS)
      return `may take ${RELOADED_WITHIN_MS / 1000} s to reload ${name}`;
  }
  return isReady(pod) ? undefined : 'is not Ready';
}

interface PodSpec {
  readonly containers?: readonly {
    readonly volumeMounts?: readonly { readonly name: string; readonly subPath?: string }[];
  }[];
  readonly volumes?: readonly { readonly name: string }[];
}

/** Kubernetes updates neither variables nor a file that is mounted with `subPath`. */
function readsOnce({ spec }: ApiObject, secret: string): boolean {
  const { containers = [], volumes = [] } = spec as PodSpec;
  const holders = volumes.filter((volume) => uses(volume, secret)).map(({ name }) => name);
  const mounts = containers.flatMap(({ volumeMounts = [] }) => volumeMounts);
  return (
    uses(containers, secret) ||
    mounts.some(({ name, subPath }) => subPath !== undefined && holders.includes(name))
  );
}

function holds({ data }: ApiObject, expected: Expected['data']): boolean {
  return Object.entries(expected).every(([key, text]) => decode(data?.[key]).trim() === text.trim());
}
