import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { EXIT } from '../output/exit-codes.ts';
import { Failure, fileFailure, usageFailure } from '../output/failure.ts';
import { shellWord } from '../output/shell.ts';
import { say, sayRaw, stderrIsTerminal } from '../output/terminal.ts';
import { newToken, RIGHTS } from '../support/new-token.ts';
import { issue, newAuthority, newKey } from './authority.ts';
import { CERTIFICATE_DAYS, certificatesFor, fixedNames } from './certificates.ts';
import { type Choices, choicesFrom, type Flags } from './choices.ts';
import { createFiles, type Files, under } from './files.ts';
import { overlayFiles } from './overlay.ts';
import { notesOnRestore, RESTORE, restoreFiles } from './restore.ts';
import { GITIGNORE, newSecretFiles } from './secrets.ts';
import { UPSTREAM, upstreamFiles } from './upstream.ts';

/** `circlet kubernetes init`: writes an overlay, and returns the commands that start and reach its cluster. */
export async function initialize(directory: string, flags: Flags): Promise<string[]> {
  if (directory === '') throw usageFailure('the name of the directory is empty.');
  const taken = ['kustomization.yaml', 'namespace.yaml', 'secrets', UPSTREAM].filter((name) =>
    existsSync(join(directory, name)),
  );
  if (taken.length > 0)
    throw new Failure(
      `${directory} already has ${taken.join(', ')}, so nothing was written. Name another directory, or see "circlet kubernetes upgrade" and "renew".`,
      EXIT.failure,
    );
  const isInteractive = process.stdin.isTTY && stderrIsTerminal();
  const choices = isInteractive ? await choicesOnTerminal(flags) : await choicesFrom(flags);
  const files = {
    ...overlayFiles(choices),
    ...under('secrets', await secretsFor(choices)),
    ...(choices.source && under(RESTORE, restoreFiles(choices.source))),
    ...under(UPSTREAM, upstreamFiles()),
  };
  try {
    createFiles(directory, files, (path) => path.split('/').includes('secrets'));
  } catch (error) {
    const { path = directory } = error as NodeJS.ErrnoException;
    throw fileFailure(`create the overlay in ${directory}, so nothing was written: ${path}`, error);
  }
  for (const note of notesOn(directory, choices)) say(note);
  return nextCommands(directory, choices);
}

async function choicesOnTerminal(flags: Flags): Promise<Choices> {
  // One reader for all questions, so that answers that were typed ahead are kept.
  const reader = createInterface({ input: process.stdin });
  const replies = reader[Symbol.asyncIterator]();
  try {
    return await choicesFrom(flags, async (prompt) => {
      sayRaw(prompt);
      const reply = await replies.next();
      if (reply.done === true) throw usageFailure('the input ended, so nothing was written.');
      return reply.value;
    });
  } finally {
    reader.close();
  }
}

async function secretsFor(choices: Choices): Promise<Files> {
  const { token, entry } = newToken('admin', ['*'], RIGHTS);
  // With cert-manager, the user may add names to certificates.yaml.
  const names = choices.hasCertManager ? undefined : fixedNames(certificatesFor(choices));
  const authority = await newAuthority(choices.namespace, names);
  const files: Record<string, string> = {
    '.gitignore': GITIGNORE,
    ...newSecretFiles([entry]),
    token,
    'ca.crt': authority.certificate,
    'ca.key': authority.key,
  };
  for (const certificate of choices.hasCertManager ? [] : certificatesFor(choices)) {
    const key = newKey();
    files[`${certificate.secret}.key`] = key;
    files[`${certificate.secret}.crt`] = await issue(authority, certificate, key);
  }
  return files;
}

function notesOn(directory: string, { ingress, hasCertManager, source, namespace }: Choices): string[] {
  const notes = [
    `Wrote ${directory}. Git ignores its secrets/, which the first apply gives to the cluster.`,
    ...(source === undefined ? [] : notesOnRestore(source)),
    hasCertManager
      ? 'Install cert-manager first. It issues and renews the certificates.'
      : `The certificates expire in ${CERTIFICATE_DAYS} days. Run "circlet kubernetes renew" before then.`,
  ];
  if (source !== undefined && namespace === 'circlet')
    notes.push(
      'Warning: "circlet" is the usual namespace of a cluster. If one runs there, do not apply this overlay, because it would replace that cluster\'s secrets.',
    );
  if (ingress.kind === 'gateway')
    notes.push(
      `If the Gateway's proxies run outside ${ingress.gateway.namespace}, label their namespace circlet-clients=true.`,
    );
  else if (ingress.kind !== 'none')
    notes.push(
      `Clients of https://${ingress.host} must trust secrets/ca.crt. That CA can sign any name, so keep it out of browsers and system stores.`,
    );
  if (ingress.kind === 'nginx')
    notes.push(
      `For large contexts, patch the controller's ConfigMap with ${UPSTREAM}/kustomize/components/ingress/ingress-nginx-settings.yaml.`,
    );
  return [
    ...notes,
    `Applications reach it at https://circlet.${namespace}.svc. "circlet kubernetes grant" gives one its Secret.`,
    'These commands start the cluster. Its console is then at https://localhost:8080/console.',
  ];
}

function nextCommands(directory: string, { namespace, size, hasJaeger }: Choices): string[] {
  const kubectl = `kubectl -n ${namespace}`;
  const secret = (name: string): string => shellWord(resolve(directory, 'secrets', name));
  return [
    `kubectl apply -k ${shellWord(directory)}`,
    `${kubectl} rollout status statefulset/storage`,
    `${kubectl} rollout status deployment/coordinator`,
    `${kubectl} port-forward deployment/coordinator 8080 8180 &`,
    ...(hasJaeger
      ? [`${kubectl} rollout status deployment/jaeger`, `${kubectl} port-forward service/jaeger 16686 &`]
      : []),
    `export NODE_EXTRA_CA_CERTS=${secret('ca.crt')} CIRCLET_TOKEN_FILE=${secret('token')}`,
    'export CIRCLET_URL=https://localhost:8080 CIRCLET_ADMIN=https://localhost:8180',
    `circlet wait --members ${size}`,
  ];
}
