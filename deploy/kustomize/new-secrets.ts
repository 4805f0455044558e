import { resolve } from 'node:path';
import { createFiles } from '../../cli/src/kubernetes/files.ts';
import { NATS_SERVERS, newSecretFiles, SECRETS } from '../../cli/src/kubernetes/secrets.ts';

export { NATS_SERVERS, SECRETS };

/**
 * `npm run k8s:secrets -- DIR`: writes a new set of random secrets, which git ignores.
 * An existing file is never overwritten, because a lost cluster key cannot be recovered.
 */
export function writeSecrets(directory: string): void {
  try {
    createFiles(directory, newSecretFiles([]), () => true);
  } catch (error) {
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
