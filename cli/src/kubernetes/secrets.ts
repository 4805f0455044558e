import { randomBytes } from 'node:crypto';
import { newSecrets } from '@circlet/shared/io/secrets.ts';
import { nkeys } from '@nats-io/transport-node';

/** The DNS names that the NATS StatefulSet and its Service give the servers. */
export const NATS_SERVERS = ['nats-0.nats', 'nats-1.nats', 'nats-2.nats'];

/** The secrets of every cluster. */
type SecretFile = 'cluster' | 'access.json' | 'storage.seed' | 'coordinator.seed' | 'nats-keys.conf';

/** For a folder of secrets. It is itself committed, so that it also guards a clone into which they are copied. */
export const GITIGNORE = '*\n!.gitignore\n# The CA certificate is public.\n!ca.crt\n';

export interface Nkey {
  readonly seed: string;
  readonly publicKey: string;
}

export function newNkey(): Nkey {
  const user = nkeys.createUser();
  return { seed: new TextDecoder().decode(user.getSeed()), publicKey: user.getPublicKey() };
}

export function publicKeyOf(seed: string): string {
  return nkeys.fromSeed(Buffer.from(seed.trim())).getPublicKey();
}

export function newRoutePassword(): string {
  return randomBytes(24).toString('hex');
}

/** Returns a new set of random secrets. The seeds match only the nats-keys.conf of the same set. */
export function newSecretFiles(tokens: readonly object[]): Record<SecretFile, string> {
  const [storage, coordinator] = [newNkey(), newNkey()];
  const password = newRoutePassword();
  return {
    cluster: newSecrets(),
    'access.json': `${JSON.stringify({ tokens, roles: [] }, null, 2)}\n`,
    'storage.seed': storage.seed,
    'coordinator.seed': coordinator.seed,
    'nats-keys.conf': `STORAGE_NKEY: "${storage.publicKey}"
COORDINATOR_NKEY: "${coordinator.publicKey}"
ROUTE_PASSWORD: "${password}"
ROUTES: ${JSON.stringify(NATS_SERVERS.map((host) => `nats://circlet:${password}@${host}:6222`))}
`,
  };
}
