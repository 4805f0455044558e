import { randomBytes } from 'node:crypto';
import { closeSync, mkdirSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { newSecrets } from '@circlet/shared/adapters/secrets.ts';
import { nkeys } from '@nats-io/transport-node';

/** The DNS names that the NATS StatefulSet and its Service give the servers. */
export const NATS_SERVERS = ['nats-0.nats', 'nats-1.nats', 'nats-2.nats'];

/** The files from which an overlay generates its Secrets. */
export const SECRETS = [
  'cluster',
  'access.json',
  'storage.seed',
  'coordinator.seed',
  'nats-keys.conf',
] as const;

/**
 * `npm run k8s:secrets -- DIR`: writes a new set of random secrets, which git ignores.
 * An existing file is never overwritten, because a lost cluster key cannot be recovered.
 */
export function writeSecrets(directory: string): void {
  const [storage, coordinator] = [nkeys.createUser(), nkeys.createUser()];
  const password = randomBytes(24).toString('hex');
  const seedOf = (user: typeof storage) => new TextDecoder().decode(user.getSeed());
  const texts: Record<(typeof SECRETS)[number], string> = {
    cluster: newSecrets(),
    'access.json': `${JSON.stringify({ tokens: [], roles: [] }, null, 2)}\n`,
    'storage.seed': seedOf(storage),
    'coordinator.seed': seedOf(coordinator),
    'nats-keys.conf': `STORAGE_NKEY: "${storage.getPublicKey()}"
COORDINATOR_NKEY: "${coordinator.getPublicKey()}"
ROUTE_PASSWORD: "${password}"
ROUTES: ${JSON.stringify(NATS_SERVERS.map((host) => `nats://circlet:${password}@${host}:6222`))}
`,
  };
  mkdirSync(directory, { recursive: true });
  const created: string[] = [];
  try {
    for (const name of SECRETS) {
      const path = join(directory, name);
      closeSync(openSync(path, 'wx', 0o600));
      created.push(path);
      writeFileSync(path, texts[name], { flush: true });
    }
  } catch (error) {
    // The seeds match only the nats-keys.conf of the same run, so a partial set must not remain.
    for (const path of created) rmSync(path);
    throw new Error(`${error instanceof Error ? error.message : String(error)}. No secret was written.`, {
      cause: error,
    });
  }
}

if (import.meta.main) {
  const [directory] = process.argv.slice(2);
  if (directory === undefined) {
    process.stderr.write(
      'k8s:secrets: name the directory, such as deploy/kustomize/overlays/production/secrets\n',
    );
    process.exit(2);
  }
  // npm starts scripts at the root, wherever the user is.
  const path = resolve(process.env['INIT_CWD'] ?? process.cwd(), directory);
  try {
    writeSecrets(path);
    process.stdout.write(
      `${path}: ${SECRETS.join(', ')}\nAdd your clients to access.json: see "circlet token".\n`,
    );
  } catch (error) {
    process.stderr.write(`k8s:secrets: ${error instanceof Error ? error.message : String(error)}\n`);
    process.exit(1);
  }
}
