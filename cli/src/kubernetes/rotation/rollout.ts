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
import { KEPT } from '../cluster/layout.ts';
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
  /** Whether running servers notice a change. */
  readonly isReloaded: boolean;
}

/** The kubelet takes up to 90 s to update a mounted Secret. The rest is for the reload, and for clocks that differ. */
const RELOADED_WITHIN_MS = 150_000;
const HASHED = [
  { secret: 'circlet-nats-keys', key: 'keys.conf', file: 'nats-keys.conf' },
  { secret: 'circlet-nats-storage', key: 'seed', file: 'storage.seed' },
  { secret: 'circlet-nats-coordinator', key: 'seed', file: 'coordinator.seed' },
];

/** Asks Kubernetes whether every pod, also of the applications, uses the changed files. */
export function obstacles(store: SecretStore, changed: readonly string[], restartsNats: boolean): Obstacle[] {
  const sources = [
    ...HASHED.map((each) => ({ ...each, isReloaded: false })),
    { secret: 'circlet-operator', key: 'token', file: 'token', isReloaded: false },
    { secret: 'circlet-access', key: 'access.json', file: 'access.json', isReloaded: true },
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
        isReloaded: false,
      }),
    );
  }
  return found;
}

/** Returns the earlier versions of the overlay's NATS Secrets, which an apply leaves behind. */
export function leftoverSecrets(store: SecretStore): string[] {
  const { secrets, pods } = contentsOf(store.namespace);
  return HASHED.flatMap(({ secret, key, file }) =>
    versionsOf(secret, secrets)
      .filter((each) => each.data?.[key] !== undefined && !holds(each, { [key]: store.read(file) }))
      .map(({ metadata }) => metadata.name)
      .filter((name) => name !== secret && !pods.some((pod) => uses(pod.spec, name))),
  );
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
  // A Secret with a hash in its name changes only once the cluster keeps it.
  if (
    (name === expected.secret || secret.type === KEPT) &&
    Date.parse(pod.metadata.creationTimestamp) < changedMs
  ) {
    if (pod.metadata.labels?.['app.kubernetes.io/component'] === 'backup')
      return 'has not finished its backup';
    if (!expected.isReloaded) return `needs a restart to read ${name}`;
    if (Date.now() < changedMs + RELOADED_WITHIN_MS)
      return `may take ${RELOADED_WITHIN_MS / 1000} s from the apply to reload ${name}`;
  }
  return isReady(pod) ? undefined : 'is not Ready';
}

function holds({ data }: ApiObject, expected: Expected['data']): boolean {
  return Object.entries(expected).every(([key, text]) => decode(data?.[key]).trim() === text.trim());
}
