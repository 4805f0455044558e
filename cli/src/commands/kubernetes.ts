import type { Command } from 'commander';
import manifest from '../../package.json' with { type: 'json' };
import type { Flags } from '../kubernetes/choices.ts';
import { writeData, writeJson } from '../output/terminal.ts';
import type { GlobalOptions } from '../support/settings.ts';

/** Adds `circlet kubernetes`, which works offline. Its code loads on use, so that other commands start as fast without it. */
export function addKubernetes(program: Command): void {
  const kubernetes = program
    .command('kubernetes')
    .description('write and maintain the manifests of a cluster on Kubernetes');

  const init = kubernetes
    .command('init')
    .summary('write a kustomize overlay with secrets, a token and certificates')
    .description(
      'Write a self-contained kustomize overlay with secrets, an admin token and certificates, and print the commands that start ' +
        'the cluster. On a terminal, it asks for the registry, size and ingress unless they are given. It overwrites nothing.',
    )
    .argument('<dir>', 'directory to write to')
    .option(
      '--registry <prefix>',
      'where the images circlet-storage and circlet-coordinator are, or "none" if the machines have them',
    )
    .option('--tag <tag>', 'tag of both images', manifest.version)
    .option('--size <n>', 'storage pods, a multiple of --zones (default: 6, or 3 with --trial)')
    .option('--zones <n>', 'zones of the Kubernetes cluster', '3')
    .option('--trial', 'request few resources and let pods share a machine, as on kind')
    .option('--ingress <kind>', 'none, traefik, nginx or gateway (default: none)')
    .option('--host <name>', 'host name of the ingress')
    .option('--gateway <namespace/name/listener>', 'HTTPS listener of the Gateway, for --ingress gateway')
    .option('--namespace <name>', 'namespace to create (default: circlet)')
    .option(
      '--restore <backup>',
      'start from s3://BUCKET/PREFIX/TIME, read with your AWS_* variables, or from /backups/TIME on a volume; needs --namespace',
    )
    .option('--cert-manager', "let cert-manager issue and renew the certificates from the overlay's CA")
    .option('--jaeger', 'run a Jaeger that receives every trace, and link the console to it');
  init.action(async (directory: string) => {
    const { initialize } = await import('../kubernetes/init.ts');
    await printNext(init, await initialize(directory, init.opts<Flags>()));
  });

  const upgrade = kubernetes
    .command('upgrade')
    .summary("replace an overlay's manifests with those of this release")
    .description(
      'Replace DIR/upstream with the manifests of this release, and move the image tags to it. Refuses if a file in DIR/upstream was edited.',
    )
    .argument('<dir>', 'directory that "init" wrote')
    .option('--tag <tag>', 'tag of both images (default: this release, unless you chose another tag)');
  upgrade.action(async (directory: string, { tag }: { tag?: string }) => {
    const { upgradeOverlay } = await import('../kubernetes/upgrade.ts');
    await printNext(upgrade, await upgradeOverlay(directory, tag));
  });

  const renew = kubernetes
    .command('renew')
    .summary("renew an overlay's certificates")
    .description('Issue the certificates in DIR/secrets again, from the same CA and for the same keys.')
    .argument('<dir>', 'directory that "init" wrote')
    .option('--host <name>', "new host name for the Ingress's certificate");
  renew.action(async (directory: string, { host }: { host?: string }) => {
    const { renewCertificates } = await import('../kubernetes/renew.ts');
    await printNext(renew, await renewCertificates(directory, host));
  });
}

async function printNext(command: Command, commands: readonly string[]): Promise<void> {
  if (command.optsWithGlobals<GlobalOptions>().o === 'json') await writeJson({ commands });
  else await writeData(`${commands.join('\n')}\n`);
}
