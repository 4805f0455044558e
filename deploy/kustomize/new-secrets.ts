import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { ingressCertificate, innerCertificates } from '../../cli/src/kubernetes/certificates.ts';
import { createCommand, SAVED } from '../../cli/src/kubernetes/cluster/cluster-secrets.ts';
import { requireContext } from '../../cli/src/kubernetes/cluster/kubectl.ts';
import { createFiles } from '../../cli/src/kubernetes/files.ts';
import { nextCommands } from '../../cli/src/kubernetes/init.ts';
import { Kustomization } from '../../cli/src/kubernetes/kustomization.ts';
import { isSecretPath, newClusterFiles } from '../../cli/src/kubernetes/new-secrets.ts';

/** That of the component "ingress". */
const DEFAULT_HOST = 'circlet.example.org';

/**
 * `npm run k8s:secrets -- OVERLAY`: creates the overlay's namespace, secrets and certificates in kubectl's context. A
 * second run uses the first one's secrets, because a lost cluster key cannot be recovered.
 */
async function createSecrets(directory: string): Promise<void> {
  const overlay = Kustomization.read(directory);
  if (overlay.generatedBy('secretGenerator').length > 0)
    throw new Error(`${overlay.path} generates its own Secrets`);
  requireContext();
  if (!existsSync(join(directory, 'secrets', SAVED))) {
    const { namespace } = overlay;
    const [host = DEFAULT_HOST] = overlay.patchedAt('/spec/tls/0/hosts').map(String);
    const ofIngress = overlay.hasComponent('ingress') ? [ingressCertificate(host)] : [];
    const certificates = [...innerCertificates(namespace), ...ofIngress];
    const hasGateway = overlay.hasComponent('https-gateway');
    createFiles(directory, await newClusterFiles({ namespace, certificates, hasGateway }), isSecretPath);
  }
  if (spawnSync(createCommand(directory), { shell: true, stdio: 'inherit' }).status !== 0)
    throw new Error('kubectl did not create all objects. It never changes one that exists');
}

const [given] = process.argv.slice(2);
if (given === undefined) {
  process.stderr.write('k8s:secrets: name the overlay, such as deploy/kustomize/overlays/dev\n');
  process.exit(2);
}
// npm starts scripts at the root, wherever the user is.
const path = resolve(process.env['INIT_CWD'] ?? process.cwd(), given);
try {
  await createSecrets(path);
  process.stdout.write(`\nKeep a copy of secrets/${SAVED}. Then run:\n${nextCommands(path).join('\n')}\n`);
} catch (error) {
  process.stderr.write(`k8s:secrets: ${error instanceof Error ? error.message : String(error)}\n`);
  process.exitCode = 1;
}
