import { createPrivateKey, X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { EXIT } from '../output/exit-codes.ts';
import { Failure, usageFailure } from '../output/failure.ts';
import { shellWord } from '../output/shell.ts';
import { say, sayWarning } from '../output/terminal.ts';
import { issue } from './authority.ts';
import {
  type Certificate,
  INGRESS_FILES,
  INGRESS_SECRET,
  ingressCertificate,
  innerCertificates,
} from './certificates.ts';
import { parseHost } from './choices.ts';
import { readText } from './files.ts';
import { changeSecrets } from './open-secrets.ts';
import { whyNoPem } from './pem.ts';
import type { SecretStore } from './secret-store.ts';

interface Pair {
  readonly certificate: X509Certificate;
  readonly key: string;
}

/** One command issues all of its certificates within this time. */
const ISSUING_MS_MAX = 60_000;

/** `circlet kubernetes renew`: issues the certificates again for the same keys. */
export function renewCertificates(directory: string, newHost: string | undefined): Promise<void> {
  const host = newHost === undefined ? undefined : parseHost(newHost);
  return changeSecrets(directory, (store) => renew(store, host));
}

/** `circlet kubernetes renew --ingress-cert`: gives the Ingress a certificate from another CA. */
export function replaceIngressCertificate(
  directory: string,
  certificateFile: string,
  keyFile: string,
): Promise<void> {
  const [text, key] = [readText(certificateFile), readText(keyFile)];
  const certificate = parseCertificate(text, certificateFile);
  checkKey({ certificate, key }, keyFile, certificateFile);
  if (certificate.validToDate.getTime() < Date.now())
    throw new Failure(`${certificateFile} expired on ${dayOf(certificate)}.`, EXIT.failure);
  const [certificateName, keyName] = INGRESS_FILES;
  const files = { [certificateName]: text, [keyName]: key };
  return changeSecrets(directory, (store) => {
    if (!store.has(certificateName))
      throw usageFailure(`--ingress-cert does not apply: ${directory} has no ${certificateName}.`);
    checkHosts(store, certificate, certificateFile);
    store.change(files);
    say(`${store.path(certificateName)} is valid until ${dayOf(certificate)}.`);
  });
}

function checkHosts(store: SecretStore, certificate: X509Certificate, path: string): void {
  const file = store.kustomization.path;
  const hosts = store.kustomization.patchedAt('/spec/tls/0/hosts').map(String);
  // Browsers and Go ignore the subject's common name.
  const uncovered = hosts.find((host) => certificate.checkHost(host, { subject: 'never' }) === undefined);
  const names = certificate.subjectAltName?.replaceAll('DNS:', '');
  const coverage = `${path} ${names === undefined ? 'has no subject alternative name' : `is for ${names}`}`;
  if (uncovered !== undefined)
    throw new Failure(
      `the certificate is unchanged, because ${coverage}, but the Ingress's host in ${file} is ${uncovered}.`,
      EXIT.failure,
    );
  if (hosts.length === 0)
    sayWarning(`cannot find the Ingress's host in ${file}, so compare it yourself: ${coverage}.`);
}

async function renew(store: SecretStore, host: string | undefined): Promise<void> {
  if (usesCertManager(store))
    throw new Failure(`cert-manager renews the certificates of ${store.directory}.`, EXIT.failure);
  const replace = `Replace the CA instead: circlet kubernetes rotate ${shellWord(store.directory)} ca`;
  if (store.has('ca.crt') && !store.has('ca.key'))
    throw new Failure(
      `cannot find ${store.path('ca.key')}, which signs the certificates. ${replace}`,
      EXIT.failure,
    );
  const ca = pairAt(store, 'ca');
  if (ca.certificate.validToDate.getTime() < Date.now())
    throw new Failure(
      `${store.path('ca.crt')} expired on ${dayOf(ca.certificate)}. ${replace}`,
      EXIT.failure,
    );

  const authority = { certificate: ca.certificate.toString(), key: ca.key };
  const renewed: Record<string, string> = {};
  for (const { wanted, pair } of issuedCertificates(store, host))
    renewed[`${wanted.secret}.crt`] = await issue(authority, wanted, pair.key);
  store.change(renewed);
  for (const [name, text] of Object.entries(renewed))
    say(`${store.path(name)} is valid until ${dayOf(new X509Certificate(text))}.`);
  say('The pods reload their certificates within 90 s.');
}

/** An older copy of the overlay can overwrite the Ingress's Secret. */
export function warnOfSkippedIngress(store: SecretStore): void {
  const [name] = INGRESS_FILES;
  if (![name, 'circlet-https.crt', 'ca.crt'].every((each) => store.has(each))) return;
  const [ingress, inner] = [certificateAt(store, name), certificateAt(store, 'circlet-https.crt')];
  const { publicKey } = parseCertificate(store.authorityOf(INGRESS_SECRET), store.path('ca.crt'));
  const lagMs = inner.validFromDate.getTime() - ingress.validFromDate.getTime();
  if (lagMs > ISSUING_MS_MAX && ingress.verify(publicKey))
    sayWarning(
      `${store.path(name)} has missed the last renewal or change of CA. Run: circlet kubernetes renew ${shellWord(store.directory)}`,
    );
}

export function usesCertManager(store: SecretStore): boolean {
  return existsSync(join(store.directory, 'certificates.yaml')) && !store.has('circlet-https.crt');
}

/** Checks every certificate and key of an overlay, and returns those that its CA issued. */
export function issuedCertificates(store: SecretStore, host?: string): { wanted: Certificate; pair: Pair }[] {
  const { publicKey } = certificateAt(store, 'ca.crt');
  const certificates = innerCertificates(store.namespace);
  if (store.has(`${INGRESS_SECRET}.crt`)) {
    const names = certificateAt(store, `${INGRESS_SECRET}.crt`).subjectAltName ?? '';
    certificates.push(ingressCertificate(host ?? names.replace(/^DNS:/, '')));
  } else if (host !== undefined)
    throw usageFailure(`--host does not apply: ${store.directory} has no ${INGRESS_SECRET}.crt.`);

  return certificates.flatMap((wanted) => {
    const path = store.path(`${wanted.secret}.crt`);
    const pair = pairAt(store, wanted.secret);
    if (pair.certificate.verify(publicKey)) return [{ wanted, pair }];
    // Pods trust only ca.crt, but the Ingress may have a public certificate.
    if (wanted.secret !== INGRESS_SECRET)
      throw new Failure(`${store.path('ca.crt')} did not issue ${path}.`, EXIT.failure);
    const earlier = parseCertificate(store.authorityOf(INGRESS_SECRET), path);
    if (pair.certificate.verify(earlier.publicKey)) return [{ wanted, pair }];
    sayWarning(`${path} is unchanged, because another CA issued it.`);
    return [];
  });
}

function certificateAt(store: SecretStore, name: string): X509Certificate {
  return parseCertificate(store.read(name), store.path(name));
}

function parseCertificate(text: string, path: string): X509Certificate {
  try {
    return new X509Certificate(text);
  } catch (cause) {
    throw new Failure(
      `cannot read the certificate in ${path}: ${whyNoPem('certificate', text)}.`,
      EXIT.failure,
      { cause },
    );
  }
}

function pairAt(store: SecretStore, stem: string): Pair {
  const pair = { certificate: certificateAt(store, `${stem}.crt`), key: store.read(`${stem}.key`) };
  checkKey(pair, store.path(`${stem}.key`), `${stem}.crt`);
  return pair;
}

function checkKey({ certificate, key }: Pair, keyPath: string, certificatePath: string): void {
  const refusal = `${keyPath} is not the key of ${certificatePath}`;
  try {
    if (certificate.checkPrivateKey(createPrivateKey(key))) return;
  } catch (cause) {
    throw new Failure(`${refusal}: ${whyNoPem('private key', key)}.`, EXIT.failure, { cause });
  }
  throw new Failure(`${refusal}: they do not match.`, EXIT.failure);
}

function dayOf({ validToDate }: X509Certificate): string {
  return validToDate.toISOString().slice(0, 10);
}
